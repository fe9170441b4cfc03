# Functions for scripts in the guest, where this file is /lib.sh. NAME is a device of the device mapper.

sectors() { blockdev --getsz "$1"; }

# linear NAME DISK
linear() { dmsetup create "$1" --table "0 $(sectors "$2") linear $2 0"; }

# delay NAME DISK READ_MS WRITE_MS
delay() { dmsetup create "$1" --table "0 $(sectors "$2") delay $2 0 $3 $2 0 $4"; }

# stall NAME: all I/O waits for `dmsetup resume`.
stall() { dmsetup suspend --nolockfs --noflush "$1"; }

# replace_target NAME TARGET
replace_target() {
  table="0 $(sectors "/dev/mapper/$1") $2"
  stall "$1"
  dmsetup reload "$1" --table "$table"
  dmsetup resume "$1"
}

# stall_writes NAME DISK: writes take an hour, while reads and flushes go on.
stall_writes() { replace_target "$1" "delay $2 0 0 $2 0 3600000 $2 0 0"; }

# write_sector NAME SECTOR: fills it with the letter W.
write_sector() {
  head -c 512 /dev/zero | tr '\0' W | dd of="/dev/mapper/$1" seek="$2" iflag=fullblock oflag=direct status=none
}

# await_sync NAME
await_sync() {
  until dmsetup status "$1" | grep -q ' \([0-9][0-9]*\)/\1 '; do usleep 100000; done
}

# is_clean LOG REGION: the bits of a disk log begin at byte 1024.
is_clean() {
  byte=$(dd if="$1" bs=4096 count=1 iflag=direct status=none | od -An -tu1 -j $((1024 + $2 / 8)) -N 1)
  [ $((byte >> $2 % 8 & 1)) = 1 ]
}

# Lets the host end the machine, without a sync.
cut_power() {
  echo '@EXIT 0'
  sleep 1000
}

# Starts the process behind `run`, with the root file system /r. A `wait` of the script does not wait for it.
start_commands() {
  mkfifo /r/tmp/request /r/tmp/reply
  ({
    chroot /r /bin/node /mirrorctl/test/tools/kernel-vm/commands.mjs
    echo '@EXIT 1'
  } &)
}

# run WORD…: a command of mirrorctl, by default with the state directory /tmp/state. The words contain no spaces.
run() {
  echo "$*" >/r/tmp/request
  read -r exit_code </r/tmp/reply
  return "$exit_code"
}
