#!/usr/bin/env bash
# gate.sh quick|slow: runs the stages of `make test` or of `make test-slow`, and prints the time of each stage.
# Belongs here: the order of the stages, and the report. Never here: what a stage runs (Makefile).
set -euo pipefail
cd "$(dirname "$0")/.."
export SPEED=$1
LOGS=.build/gate/$SPEED
rm -rf "$LOGS"
mkdir -p "$LOGS"

# A subshell, so that `time` counts no other stage's processes.
stage() ( # TARGET [WRAPPER...]
  TIMEFORMAT="$1 $SECONDS %0R %0U %0S"
  { time "${@:2}" make --no-print-directory "$1" 2>&3 3>&-; } 3>&2 2>>"$LOGS/stages"
)

report_stages() {
  echo
  sort -k2,2n "$LOGS/stages" | awk -v total=$SECONDS '
    BEGIN { printf "%-22s %9s %9s %9s\n", "stage", "start", "duration", "CPU" }
    { printf "%-22s %7d s %7d s %7d s\n", $1, $2, $3, $4 + $5; cpu += $4 + $5 }
    END { printf "%-22s %9s %7d s %7d s\n", "total", "", total, cpu }'
}

# Runs a function beside the following stages, in a process group of its own, so that it can be stopped if they fail.
start_background() { # FUNCTION
  set -m
  "$1" </dev/null >"$LOGS/background" 2>&1 &
  background=$!
  set +m
}

# Waits for that function, and prints its output.
finish_background() {
  local status=0
  wait "$background" || status=$?
  background=
  cat "$LOGS/background"
  return $status
}

build_unit() { stage unit-build; }

# The unit tests' build also has the programs, so nothing is compiled twice.
quick() {
  start_background build_unit
  stage lint
  finish_background
  # This waits for the installation, or repeats it and so shows its errors.
  make --no-print-directory conformance-tools
  stage unit-run >"$LOGS/unit" 2>&1 || failed=1
  MARTLET_BIN=$PWD/.build-unit/debug/martlet stage conformance-parallel || failed=1
  cat "$LOGS/unit"
}

# The scheduling policy SCHED_IDLE yields the processor to any other process at once.
when_idle() { for target in testbed unit-build unit-run; do stage $target chrt --idle 0 || return; done; }

# The timed tests mostly wait, so the testbed and the simulator are built, and the simulator runs, beside them.
slow() {
  stage build
  make --no-print-directory conformance-tools
  start_background when_idle
  stage conformance-timed || failed=1
  # This waits for that build, which has usually ended by now.
  make --no-print-directory testbed
  stage conformance-parallel || failed=1
  finish_background || failed=1
}

swift package resolve

# Installing the tools mostly waits, so it starts at once unless sudo needs a password. It is never interrupted, which
# could leave a package half installed.
if [ "$(id -u)" = 0 ] || sudo -n true 2>/dev/null; then stage conformance-tools >/dev/null 2>&1 & fi

background='' failed=0
trap '[ -z "$background" ] || kill -- "-$background" 2>/dev/null || true; report_stages' EXIT
"$SPEED"
exit $failed
