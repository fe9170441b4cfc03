# A client on a machine writes numbered entries to the disk of the mirror, each into a block of its own, and flushes each.
# The file `flushed` here gets the number of each entry whose flush has succeeded. `host1.flushed` has those of a version
# that the mirror has given up.

# A container has no NBD driver, so nbdfuse provides a file in place of /dev/mirrorctl/m0.
DISK=/run/mirrorctl/m0.disk
# The ledger has the first half of the disk. The stride is odd, so the entries visit each block once, in many regions.
LEDGER_BLOCKS=$((MIRROR_MIB * 256 / 2))
STRIDE_BLOCKS=4099

count_flushed() { wc -l <flushed; }

has_flushed() { (($(count_flushed) >= $1)); }

# start_client HOST: it writes until `stop_client` or a power failure, and ends at the first error.
start_client() {
  # The entry after the last flushed one may have been written.
  local first=$(($(cat flushed host1.flushed | sort --numeric | tail -n 1) + 2))
  on "$1" 'touch /run/writing'
  machine run "$1" "for ((number = $first; ; number++)); do
      [ -e /run/writing ] && echo entry \$number |
        dd of=$DISK bs=4k seek=\$((number * $STRIDE_BLOCKS % $LEDGER_BLOCKS)) conv=sync,nocreat,notrunc,fsync status=none || exit 0
      echo \$number
      sleep 0.02
    done" </dev/null >>flushed &
  client=$!
  await_entries
}

await_entries() { await has_flushed $(($(count_flushed) + 30)); }

# stop_client HOST
stop_client() {
  on "$1" 'rm /run/writing'
  wait "$client"
}

# write_entries HOST
write_entries() {
  start_client "$1"
  stop_client "$1"
}

# cut_power HOST...: the first one has the client.
cut_power() {
  machine kill "$@"
  wait "$client" || true
}

# expect_entries HOST FILE [LIST]: the disk or image has each entry of that list, by default each flushed one.
expect_entries() {
  sort "${3:-flushed}" >expected
  on "$1" "head --bytes $((LEDGER_BLOCKS * 4))K $2 | tr --delete '\\0'" | sed -n 's/^entry //p' | sort >found
  comm -23 expected found >lost
  [ -s expected ] && [ ! -s lost ] || fail "$2 on $1 lacks $(wc -l <lost) of $(wc -l <expected) flushed entries"
}
