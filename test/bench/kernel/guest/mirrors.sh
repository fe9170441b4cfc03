# The mirrors that are compared, each with its default settings. `mirror STEP` runs a step of the one in $MIRROR:
#
#   create_equal   makes $DEVICE from legs that count as equal
#   create_unequal, then rebuild   the same, but the first leg is copied to the second
#   check          starts to compare the legs; only md and mirrorctl can
#   crash          ends it without a clean log, when the client with the pid $WRITER has ended
#   restart        starts it after that
#   wait_in_sync
#   stop
mirror() {
  if is_build; then
    "mirrorctl_$1"
  elif is_on_integrity; then
    "integrity_$1"
  else
    "${MIRROR}_$1"
  fi
}

is_build() { [[ ! $MIRROR =~ ^(md|md-journal|md-bitmap|dm|drbd)$ ]]; }
is_on_integrity() { [[ $MIRROR = md-* ]]; }

# A mirror in the kernel cannot be killed. So its metadata is saved under load, and put back after it has stopped.
imitate_crash() { # BLOCK_OF_256_KIB DISK…
  local block=$1 disk
  shift
  for disk; do must dd if="$disk" of="/tmp/${disk##*/}" bs=256k count=1 skip="$block" iflag=direct; done
  wait "$WRITER"
  mirror stop
  for disk; do must dd if="/tmp/${disk##*/}" of="$disk" bs=256k seek="$block" oflag=direct conv=fsync; done
}

# md RAID 1 with an internal bitmap

md_create_unequal() {
  DEVICE=/dev/md0
  IS_LOG_REQUEST='sector < 2048'
}
md_create_equal() {
  md_create_unequal
  md_rebuild --assume-clean
  md_wait_for_bitmap $LEG_A
}
# All bits of a new bitmap are set for some seconds.
md_wait_for_bitmap() { # MEMBER
  for _ in {1..8}; do
    sleep 3
    if mdadm --examine-bitmap "$1" | grep -q ' 0 dirty'; then break; fi
  done
}
md_rebuild() {
  must mdadm --create $DEVICE --run --level=1 --raid-devices=2 --metadata=1.2 --bitmap=internal \
    --size="${MIRROR_MIB}M" "$@" $LEG_A $LEG_B
}
md_check() { echo check >/sys/block/md0/md/sync_action; }
md_crash() { imitate_crash 0 $LEG_A $LEG_B; }
md_restart() { must mdadm --assemble $DEVICE $LEG_A $LEG_B; }
md_wait_in_sync() { while grep -q resync /proc/mdstat; do sleep 0.1; done; }
md_stop() { must mdadm --stop $DEVICE; }

# The same on dm-integrity with a CRC-32C for each 4 KiB, as LVM's --raidintegrity: md-journal is its default mode,
# md-bitmap the other. A block that was never written fails its read, so they play only the scene `checksums`.

integrity_create_equal() {
  DEVICE=/dev/md0
  IS_LOG_REQUEST=$IS_ON_LOG_DISK
  local mode=J mib=$((MIRROR_MIB - 256)) leg name at
  local options='3 internal_hash:crc32c block_size:4096 journal_sectors:131072'
  [ "$MIRROR" = md-journal ] || mode=B
  for leg in $LEG_A $LEG_B; do
    name=integrity-${leg##*/}
    must dmsetup create "$name" --table "0 $((mib * 2048)) integrity $leg 0 4 $mode $options"
    # mdadm looks for metadata at both ends.
    for at in 0 $((mib - 4)); do
      must dd if=/dev/zero of="/dev/mapper/$name" bs=1M count=4 seek=$at oflag=direct conv=fsync
    done
  done
  must mdadm --create $DEVICE --run --level=1 --raid-devices=2 --metadata=1.2 --bitmap=internal \
    --data-offset=2M --assume-clean /dev/mapper/integrity-*
  md_wait_for_bitmap "/dev/mapper/$name"
}
integrity_stop() {
  md_stop
  must dmsetup remove --retry /dev/mapper/integrity-*
}

# dm-mirror with a disk log, and the size of regions that mirrorctl chooses

dm_create_unequal() {
  DEVICE=/dev/mapper/m
  IS_LOG_REQUEST=$IS_ON_LOG_DISK
}
dm_create_equal() {
  dm_create_unequal
  dm_restart nosync
}
dm_rebuild() { dm_restart; }
dm_crash() { imitate_crash 0 $LOG_DISK; }
dm_restart() {
  local region_sectors=$((MIRROR_MIB == LARGE_MIB ? 4096 : 1024))
  local log="disk $((2 + $#)) $LOG_DISK $region_sectors $*"
  must dmsetup create m --table "0 $((MIRROR_MIB * 2048)) mirror $log 2 $LEG_A 0 $LEG_B 0 1 handle_errors"
}
dm_wait_in_sync() { until dmsetup status m | grep -q ' \([0-9]*\)/\1 '; do sleep 0.1; done; }
dm_stop() { must dmsetup remove --retry m; }

# DRBD 8.4 with protocol C. Both nodes are in this kernel, and are connected by its loopback interface.

drbd_create_unequal() {
  DEVICE=/dev/drbd0
  IS_LOG_REQUEST="sector >= $((MIRROR_MIB * 2048))"
  must drbdmeta --force 0 v08 $LEG_A internal create-md
  must drbdmeta --force 1 v08 $LEG_B internal create-md
  drbd_connect
}
drbd_create_equal() {
  drbd_create_unequal
  must drbdsetup-84 new-current-uuid 0 --clear-bitmap
  drbd_rebuild
}
drbd_connect() {
  drbd_start_node 0 $LEG_A 7788 7789
  drbd_start_node 1 $LEG_B 7789 7788
  until [ "$(grep -cE 'cs:(Connected|Sync)' /proc/drbd)" = 2 ]; do sleep 0.1; done
}
drbd_start_node() { # NUMBER DISK PORT PORT_OF_PEER
  must drbdsetup-84 new-resource "r$1"
  must drbdsetup-84 new-minor "r$1" "$1" 0
  must drbdmeta "$1" v08 "$2" internal apply-al
  must drbdsetup-84 attach "$1" "$2" "$2" internal --size="${MIRROR_MIB}M"
  must drbdsetup-84 connect "r$1" "ipv4:127.0.0.1:$3" "ipv4:127.0.0.1:$4" --protocol=C
}
drbd_rebuild() { must drbdsetup-84 primary 0 --force; }
drbd_crash() { imitate_crash $((LEG_MIB * 4 - 1)) $LEG_A $LEG_B; }
drbd_restart() {
  drbd_connect
  drbd_rebuild
}
drbd_wait_in_sync() {
  until [ "$(grep -c 'cs:Connected.*UpToDate/UpToDate' /proc/drbd)" = 2 ]; do sleep 0.1; done
}
drbd_stop() {
  must drbdsetup-84 down r0
  must drbdsetup-84 down r1
}

# An attached mirror of mirrorctl. $MIRROR is the name of a build, and settings may follow: mirrorctl+checksums=off.

run_build() { must "/builds/${MIRROR%%+*}/bin/mirrorctl" "$@"; }

mirrorctl_create() {
  DEVICE=/dev/mirrorctl/m
  IS_LOG_REQUEST=$IS_ON_LOG_DISK
  must mkfs.ext4 -F -b 4096 -E lazy_itable_init=0,nodiscard -N 256 $LOG_DISK
  must mount $LOG_DISK /state
  run_build create m $LEG_A $LEG_B --size "${MIRROR_MIB}M" --yes "$@"
  local words
  IFS=+ read -r -a words <<<"$MIRROR"
  [ ${#words[@]} = 1 ] || run_build set m "${words[@]:1}" --yes
}
mirrorctl_create_equal() {
  mirrorctl_create --nosync
  run_build attach m
  # With checksums, a check has begun to compute them. Without, this fails.
  "/builds/${MIRROR%%+*}/bin/mirrorctl" check m --stop >/dev/null 2>&1
}
mirrorctl_create_unequal() {
  mirrorctl_create
  run_build activate m --detach --throttle 1M/s
  run_build attach m
}
mirrorctl_rebuild() { run_build recovery throttle m; }
mirrorctl_check() { run_build check m --no-wait; }
mirrorctl_crash() {
  wait "$WRITER"
  # The daemon is the process that has the log open.
  local file
  for file in /proc/[0-9]*/fd/*; do
    if [ "$file" -ef $MIRRORCTL_STATE_DIR/m.log ]; then kill -9 "$(echo "$file" | cut -d/ -f3)"; fi
  done
  sleep 1
}
mirrorctl_restart() { run_build activate m --detach; }
mirrorctl_wait_in_sync() { run_build wait m --until in-sync; }
mirrorctl_stop() {
  run_build detach m
  # This fails if `attach` has activated the mirror, because `detach` has then deactivated it.
  "/builds/${MIRROR%%+*}/bin/mirrorctl" deactivate m --yes >/dev/null 2>&1
  until umount /state 2>/dev/null; do sleep 0.2; done
}
