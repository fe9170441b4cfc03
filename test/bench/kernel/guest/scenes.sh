# The scenes. prepare_SCENE makes the disks, and play_SCENE measures the mirror in $MIRROR. client.c explains the
# arguments of `client`. A name that ends in -cold has the first seconds of a daemon under that load.
LARGE_MIB=$((2 << 20))
SMALL_MIB=1536

now_us() { echo "${EPOCHREALTIME/./}"; }
seconds_since() { echo "seconds=$(($(now_us) - $1))e-6"; }
report() { echo "@ $MIRROR $*"; }

# Runs the client on the mirror, and prints its figures.
run_client() {
  must client "$DEVICE" "$@"
  cat /tmp/output
}

measure() { # NAME, and the arguments of the client from KIND to COUNT
  # Each load has other blocks, which are the same for each mirror.
  SEED=$((SEED + 1))
  [[ $1 =~ $ONLY ]] || return 0
  start_counts
  report "$1" "$(run_client "${@:2}" $SEED)" "$(print_counts)"
}

# checksums: requests to 1 GiB that was written through the mirror, so that each block has its checksum.

prepare_checksums() { make_disks $SMALL_MIB; }

play_checksums() {
  prepare_checksums
  SEED=$((ROUND * 100))
  mirror create_equal
  must client "$DEVICE" write-stream 1024 4 0 1024 999 1024 1
  must client "$DEVICE" write 4 32 0 1024 4 30000 2
  must client "$DEVICE" commit 4 1 0 1024 1 1000 1
  measure 1G-write-qd1 write 4 1 0 1024 2 4000
  measure 1G-write-qd32 write 4 32 0 1024 3 30000
  measure 1G-commit commit 4 1 0 1024 3 3000

  drop_caches
  must client "$DEVICE" read 4 32 0 1024 2 15000 2
  measure 1G-read-qd1 read 4 1 0 1024 1 2000
  measure 1G-read-qd32 read 4 32 0 1024 1 6000

  must client "$DEVICE" write-stream 1024 4 0 1024 5 128 2
  measure 1G-write-stream write-stream 1024 4 0 1024 5 256
  measure 1G-read-stream read-stream 1024 4 0 1024 5 256
  mirror stop
}

# loads: requests to a mirror of 2 TiB that is in sync. A load finds the marks that the former ones have left.

prepare_loads() { make_disks $LARGE_MIB; }

play_loads() {
  # The first write to a block of null_blk costs more, so the blocks of an earlier mirror would favor this one.
  prepare_loads
  SEED=$((ROUND * 100))
  mirror create_equal
  # V8 compiles the code for requests, which touch only the first extent. Each new kind of load lets it compile again.
  measure write-qd32-cold write 4 32 0 64 1.5 100000
  must client "$DEVICE" write 4 8 0 64 5 6000 1
  must client "$DEVICE" commit 4 1 0 1 1 1000 1

  measure commit-first-seconds commit 4 1 8192 6144 2 4000
  must client "$DEVICE" write 4 32 8192 6144 4 30000 2
  measure write-qd1 write 4 1 8192 6144 2 4000
  measure write-qd32 write 4 32 8192 6144 2 10000
  measure commit commit 4 1 8192 6144 3 3000

  drop_caches
  must client "$DEVICE" read 4 32 16384 6144 2 15000 2
  measure read-qd1 read 4 1 8192 6144 1 2000
  measure read-qd32 read 4 32 8192 6144 1 6000

  must client "$DEVICE" write-stream 1024 4 2048 128 5 128 2
  measure write-stream write-stream 1024 4 1024 256 5 256
  drop_caches
  measure read-stream read-stream 1024 4 1024 256 5 256

  # These take long enough for marks to end.
  measure commit-48G commit 4 1 65536 49152 15 10000
  measure write-2T-qd1 write 4 1 0 $LARGE_MIB 15 10000
  measure write-2T-qd32 write 4 32 0 $LARGE_MIB 3 10000
  if is_build; then measure_rebuilt_range; fi
  mirror stop
}

# Writes to a large range that a slow rebuild has already passed.
measure_rebuilt_range() {
  [[ write-qd32-rebuilt =~ $ONLY ]] || return 0
  run_build recovery throttle m 1M/s
  run_build leg fail m $LEG_B --yes
  must client "$DEVICE" write 4 32 1048576 65536 1 200 3
  run_build leg clear m $LEG_B
  measure write-qd32-rebuilt write 4 32 32768 6144 2 5000
}

# rebuild: the first copy of a small mirror whose legs are full, alone and beside writers.

prepare_rebuild() {
  make_disks $SMALL_MIB
  local leg
  for leg in $LEG_A $LEG_B; do must client $leg write-stream 1024 8 0 "$LEG_MIB" 999 "$LEG_MIB" 1; done
}

# Clients only write here, so all that is read from the first leg is read by recovery.
measure_recovery() { # NAME COMMAND…
  local mib_before began figures
  mib_before=$(mib_read)
  began=$(now_us)
  figures=$("${@:2}")
  report "$1" "recoveredMib=$(($(mib_read) - mib_before))" "$(seconds_since "$began")"
  [ -z "$figures" ] || report "$1" "$figures"
}

play_rebuild() {
  mirror create_unequal
  drop_caches
  mirror rebuild
  sleep 1
  measure_recovery rebuild sleep 1.5
  measure_recovery rebuild+commit run_client commit 4 1 0 $SMALL_MIB 2 100000 "$ROUND"
  measure_recovery rebuild+write-qd32-cold run_client write 4 32 0 $SMALL_MIB 1.5 100000 "$ROUND"
  must client "$DEVICE" write 4 32 0 $SMALL_MIB 2 100000 8
  measure_recovery rebuild+write-qd32 run_client write 4 32 0 $SMALL_MIB 1.5 100000 9
  mirror stop
}

# check: writes alone, and then beside the first check, which computes the checksums.

prepare_check() { make_disks $SMALL_MIB; }

play_check() {
  prepare_rebuild
  mirror create_equal
  must client "$DEVICE" write 4 32 0 $SMALL_MIB 5 60000 1
  report write-qd32-alone "$(run_client write 4 32 0 $SMALL_MIB 2 100000 2)"
  mirror check
  must client "$DEVICE" write 4 32 0 $SMALL_MIB 4 100000 3
  measure_recovery check+write-qd32 run_client write 4 32 0 $SMALL_MIB 3 100000 4
  mirror stop
}

# crash: recovery after a crash under commits all over 1 GiB, alone and beside that client.

prepare_crash() { prepare_rebuild; }

crash_under_load() {
  client "$DEVICE" commit 4 1 0 1024 3 100000 "$ROUND" >/dev/null &
  WRITER=$!
  sleep 2.7
  mirror crash
  drop_caches
}

play_crash() {
  mirror create_equal
  crash_under_load
  local began
  began=$(now_us)
  mirror restart
  report crash-until-served "$(seconds_since "$began")"
  mirror wait_in_sync
  report crash-until-in-sync "$(seconds_since "$began")"

  crash_under_load
  mirror restart
  must client "$DEVICE" read 4 1 0 1 1 1 1
  measure_recovery crash+commit-cold run_client commit 4 1 0 1024 3 100000 7
  measure_recovery crash+commit run_client commit 4 1 0 1024 2 100000 8
  mirror stop
}
