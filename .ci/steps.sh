# How .ci/run runs, limits and counts its steps. The results are in files, because steps run side by side.

RESULTS=.cache/ci
# Lines of two numbers: passed and failed.
COUNTS=$RESULTS/counts
FAILURES=$RESULTS/failures
# A line for each step: its stage, its wall seconds and its processor seconds.
TIMES=$RESULTS/times
# A line for each run of a test file: its processor seconds and its name (test/processor-seconds.ts).
FILE_SECONDS=$RESULTS/seconds
# No step runs beyond this minute of the run.
LAST_MINUTE=89
# The words before the command of each step, such as `nice`.
launcher=()

begin_run() {
  rm -rf $RESULTS
  mkdir -p $RESULTS
  touch $COUNTS $FAILURES $TIMES
  unshare --mount true 2>/dev/null && namespace=(unshare --mount) || namespace=()
  trap 'jobs -p | xargs --no-run-if-empty kill 2>/dev/null' EXIT
}

print_minutes() {
  awk -v seconds=$SECONDS '
    function row(name, wall, processor) { printf "%-18s %7.1f %17.1f\n", name, wall / 60, processor / 60 }
    !($1 in wall) { stages[++count] = $1 }
    { wall[$1] += $2; processor[$1] += $3; total += $3 }
    END {
      printf "%-18s %7s %17s\n", "stage", "minutes", "processor minutes"
      for (i = 1; i <= count; i++) row(stages[i], wall[stages[i]], processor[stages[i]])
      row("the whole run", seconds, total)
    }' $TIMES
}

print_dearest_files() {
  [ -s $FILE_SECONDS ] || return 0
  echo "processor seconds of the dearest test files, with their children (all: $FILE_SECONDS):"
  awk '{ seconds[$2] += $1 } END { for (file in seconds) printf "%5.0f s  %s\n", seconds[file], file }' $FILE_SECONDS |
    sort -rn | sed -n 1,20p
}

# Repeats what has failed, because the output is long.
end_run() {
  print_dearest_files
  print_minutes
  cat $FAILURES
  awk '{ passed += $1; failed += $2 }
    END { printf "%d passed, %d failed\n", passed, failed; exit failed > 0 || passed == 0 }' $COUNTS
  exit
}

count() { echo "$1 $2" >>$COUNTS; }

fail() {
  count 0 1
  echo "FAILED  $1" >>$FAILURES
}

# file_of NAME: where the files of a step are, without their extension.
file_of() { echo "$RESULTS/$(printf %s "$1" | tr -cs '[:alnum:]' -)"; }

# execute MINUTES NAME COMMAND...: runs a command, for so long at most. Prints its times, and the end of its output if it
# fails; with TELL=1 also the last line if it succeeds.
execute() {
  local limit=$(($1 * 60 * PATIENCE)) left=$((LAST_MINUTE * 60 * PATIENCE - SECONDS)) name=$2 started=$SECONDS
  local file status processor result=ok lines=${TELL:-0} reaper=() TIMEFORMAT='%0U + %0S'
  shift 2
  file=$(file_of "$name")
  ((limit < left)) || limit=$((left > 0 ? left : 1))
  # It adopts detached daemons, so that their processor time is counted.
  ! command -v tini >/dev/null || reaper=(tini -s --)
  # Without a mount namespace, a container or network namespace of another step would get a copy of this step's mounts,
  # and keep its mirrors in use.
  { time "${launcher[@]}" setpriv --pdeathsig TERM "${reaper[@]}" timeout --verbose --kill-after 30 $limit \
    "${namespace[@]}" "$@" </dev/null >"$file.log" 2>&1; } 2>"$file.time"
  status=$?
  sed -i 's/\x1b\[[0-9;]*m//g' "$file.log"
  ((status == 0)) || result=FAILED lines=${FAILURE_LINES:-60}
  ((status == 0 || SECONDS - started < limit)) || result=TIMEOUT
  processor=$(($(tail -n 1 "$file.time")))
  {
    flock 9
    echo "$STAGE $((SECONDS - started)) $processor" >>$TIMES
    printf '%-7s %-48s %4d s, processor %4d s, until %2d:%02d\n' $result "$name" \
      $((SECONDS - started)) $processor $((SECONDS / 60)) $((SECONDS % 60))
    tail -n "$lines" "$file.log" | awk '{ print "        " $0 }'
  } 9>$RESULTS/output.lock
  return $status
}

# step MINUTES NAME COMMAND...: counts as one test.
step() {
  execute "$@" && count 1 0 && return
  fail "$2: see $(file_of "$2").log"
  tail -n 12 "$(file_of "$2").log" | sed 's/^/        /' >>$FAILURES
  return 1
}

# summed_up NAME OUTCOME: the number of such tests in the summary that vitest has printed.
summed_up() {
  grep -E '^ +Tests ' "$(file_of "$1").log" | tail -n 1 | grep -oP "\d+(?= $2)" || echo 0
}

# counted_tests MINUTES NAME COMMAND...: counts each test of a command that runs vitest.
counted_tests() {
  local status passed failed
  FAILURE_LINES=300 execute "$@"
  status=$? passed=$(summed_up "$2" passed) failed=$(summed_up "$2" failed)
  count "$passed" "$failed"
  # The message of an error may be a screen of 24 lines, which alone tells where the test was.
  grep -A 28 '^ FAIL ' "$(file_of "$2").log" >>$FAILURES
  ((failed > 0 || (status == 0 && passed > 0))) || fail "$2: exit status $status after $passed tests"
}

# unskipped_tests MINUTES NAME COMMAND...: any skip is a failure.
unskipped_tests() {
  counted_tests "$@"
  ! grep -qE '^ +(Tests|Test Files) .*(skipped|todo)' "$(file_of "$2").log" || fail "$2: tests were skipped"
}

# reported_tests MINUTES NAME COMMAND...: leaves the skips to judge_reports, because another step may make up for them.
reported_tests() {
  MIRRORCTL_SECONDS=$PWD/$FILE_SECONDS counted_tests "$@" --reporter=default --reporter=json --outputFile="$(file_of "$2").json"
}

# judge_reports [--all-files]
judge_reports() {
  compgen -G "$RESULTS/*.json" >/dev/null || return 0
  node --import ./test/loader/register.js test/ci-reports.ts "$@" .ci/allowed-skips $RESULTS/*.json \
    2>>$FAILURES || count 0 1
}

# start STAGE...: runs these stages one after the other, in the background. `finish FIRST_STAGE...` waits for them.
declare -A running
start() {
  {
    for STAGE; do "stage_${STAGE//-/_}"; done
    true
  } &
  running[$1]=$!
}

finish() {
  local stage
  for stage; do wait "${running[$stage]}" || fail "$stage: the stage was aborted"; done
}
