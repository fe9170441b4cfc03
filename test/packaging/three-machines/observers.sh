# What watches the machines from outside. Each observer appends lines that begin with the time in milliseconds to a file.

ADDRESS=192.0.2.100
# A machine that falls silent must not keep the client waiting.
DATABASE="host=$ADDRESS dbname=postgres user=client password=secret connect_timeout=2 tcp_user_timeout=1000 \
  keepalives_idle=1 keepalives_interval=1"
# Debian's wrapper would start Perl for each connection.
PSQL=(/usr/lib/postgresql/*/bin/psql)

now_ms() { echo "$((${EPOCHREALTIME/./} / 1000))"; }

sql() { machine beside "${PSQL[-1]}" --no-psqlrc --quiet --no-align --tuples-only --field-separator ' ' "$DATABASE" "$@"; }

# Commits five transactions a second. `committed` gets TIME ID HOST CONNECTION for each one that was acknowledged.
run_client() {
  local id host connection
  while [ -e observing ]; do
    sql 2>>client-errors <<'END' || sleep 0.2
insert into ledger values (gen_random_uuid())
  returning id, rtrim(pg_read_file('/etc/hostname'), E'\n'), inet_client_port() \watch 0.2
END
  done | while read -r id host connection && [ -e observing ]; do
    [ -z "$connection" ] || echo "$((${EPOCHREALTIME/./} / 1000)) $id $host $connection" >>committed
  done
}

# runs_service HOST: true if it has a process of the database, or the address. It starts no process.
runs_service() {
  local group first populated addresses=
  read -r group <"$1/root.cgroup" || return 1
  read -r first <"$group/payload/init.scope/cgroup.procs" || return 1
  # A machine that has not joined runs the empty database of Debian's package.
  [ -e "/proc/$first/root/etc/mirrorctl/cluster.json" ] || return 1
  read -r _ populated <"$group/payload/system.slice/system-postgresql.slice/cgroup.events" && ((populated)) && return
  read -r -d '' addresses <"/proc/$first/net/fib_trie" || true
  [[ $addresses == *"$ADDRESS"* ]]
} 2>/dev/null

# `overlaps` gets TIME MILLISECONDS while both machines run the service.
watch_overlaps() {
  local since= now
  while [ -e observing ]; do
    now=$((${EPOCHREALTIME/./} / 1000))
    if runs_service host1 && runs_service host2; then
      echo "$now $((now - ${since:=$now}))" >>overlaps
    else
      since=
    fi
    sleep 0.1
  done
}

start_observers() {
  touch observing overlaps
  (trap - ERR && run_client) &>/dev/null 3>&- &
  watch_overlaps 3>&- &
}

# last_commit FIELD: 1 is its time, 3 its host, 4 its connection.
last_commit() { tail -n 1 committed | cut -d ' ' -f "$1"; }

# longest_outage_ms SINCE
longest_outage_ms() {
  awk -v since="$1" '$1 > since && last && $1 - last > max { max = $1 - last } { last = $1 } END { print max + 0 }' committed
}

# longest_overlap_ms SINCE
longest_overlap_ms() { awk -v since="$1" '$1 > since && $2 > max { max = $2 } END { print max + 0 }' overlaps; }

has_each_transaction() {
  cut -d ' ' -f 2 committed | sort >expected
  sql --command 'select id from ledger' | sort >found
  comm -23 expected found >lost
  [ -s expected ] && [ ! -s lost ]
}
