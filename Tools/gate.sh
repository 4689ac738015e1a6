#!/usr/bin/env bash
# gate.sh: runs the stages of `make test`, and prints the time of each stage and the slowest tests.
# Belongs here: the order of the stages, and the report. Never here: what a stage runs (Makefile).
set -euo pipefail
cd "$(dirname "$0")/.."
LOGS=.build/gate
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

swift package resolve

# Installing the tools mostly waits, so it starts at once unless sudo needs a password. It is never interrupted, which
# could leave a package half installed.
if [ "$(id -u)" = 0 ] || sudo -n true 2>/dev/null; then stage conformance-tools >/dev/null 2>&1 & fi

# A whole-module build often uses only one core, and the timed tests mostly wait. The unit tests are therefore built
# beside both, with the scheduling policy SCHED_IDLE, which yields the processor to any other process at once. That
# build has its own process group, so that it can be stopped if another stage fails.
set -m
stage unit-build chrt --idle 0 </dev/null >"$LOGS/unit-build" 2>&1 &
unit_build=$!
set +m
trap '[ -z "$unit_build" ] || kill -- "-$unit_build" 2>/dev/null || true; report_stages' EXIT

stage lint
stage testbed
# This waits for the installation, or repeats it and so shows its errors.
make --no-print-directory conformance-tools
conformance=0
stage conformance-timed || conformance=$?

unit=0
wait "$unit_build" || unit=$?
unit_build=
[ $unit = 0 ] || { cat "$LOGS/unit-build"; exit $unit; }
stage unit-run >"$LOGS/unit" 2>&1 || unit=$?
stage conformance-parallel || conformance=$?
cat "$LOGS/unit"
[ $unit$conformance = 00 ]
