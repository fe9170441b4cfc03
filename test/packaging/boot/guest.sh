# What the scripts that run in a guest have in common. Their files are in /opt/test.
set -Eeuo pipefail
export DEBIAN_FRONTEND=noninteractive NO_COLOR=1 NODE_COMPILE_CACHE=/var/tmp/compiled
PS4='+ ${SECONDS}s '
trap 'echo "FAILED: line $LINENO: $BASH_COMMAND"; journalctl --no-pager --lines 40 --unit "mirrorctl*"' ERR

# await COMMAND...: repeats a command until it succeeds.
await() {
  local - end=$((SECONDS + 300))
  set +x
  until "$@" >/dev/null 2>&1; do
    ((SECONDS < end)) || { echo "waited in vain for: $*" && return 1; }
    # Each status starts Node.js.
    if [ "$1" = status_is ]; then sleep 2; else sleep 0.5; fi
  done
}

# fails COMMAND...: keeps its output in $said.
fails() { ! said=$(trap - ERR; "$@" 2>&1); }

# property UNIT NAME
property() { systemctl show --value --property "$2" "$1"; }

# status_is MIRROR FILTER
status_is() { mirrorctl status "$1" --json | jq --exit-status ".mirrors[0] | $2"; }

# Prints the commands of that section of the manual.
first_ten_minutes() {
  sed -n '/^## The first ten minutes/,/^## /s/^# //p' /opt/test/guide.md
}
