#!/usr/bin/env bash
# unit.sh BINARY [quick|slow]: runs the unit tests, or those of `make test` or `make test-slow`, and prints their times.
# Each module runs serially in its own process. In a parallel run, the reported time of a test would include its wait
# for a thread.
# Belongs here: the processes and the report. Never here: building the binary (Makefile).
set -euo pipefail
export BINARY=$1 LOGS=${1%/*}/test-logs
rm -rf "$LOGS"
mkdir -p "$LOGS"

run() { # NAME FILTER [VARIABLE=VALUE]
  local log=$LOGS/$1
  if env "${@:3}" "$BINARY" --testing-library swift-testing --no-parallel --filter "$2" >"$log" 2>&1; then
    printf '%-18s %s\n' "$1" "$(grep -a 'Test run with' "$log")"
  else
    mv "$log" "$log.failed"
    return 1
  fi
}
export -f run

# The modules come from the binary, so that none is forgotten. Those with the most tests start first.
modules=$("$BINARY" --testing-library swift-testing --list-tests | cut -d. -f1 | sort | uniq -c | sort -rn)
status=0
{
  # A planted bug affects its whole process. These searches are long, so they must not start last.
  echo slow planted-archive OperatorModelTests/plantedBugs MARTLET_PLANT=1
  echo slow planted-standby StandbySimulationTests/plantedBugs MARTLET_PLANT=1
  echo quick planted-ca CAModelTests/plantedBugs MARTLET_PLANT=1
  echo quick planted-config ConfigModelTests/plantedBugs MARTLET_PLANT=1
  echo slow planted-harness HarnessExampleTests MARTLET_PLANT=1
  awk '{ print $2 == "SimulationTests" ? "slow" : "quick", $2, "^" $2 "[.]" }' <<<"$modules"
} | sed -n "s/^${2:-[a-z]*} //p" | xargs -L 1 -P $(($(nproc) + 1)) bash -c 'run "$@"' bash || status=1

echo 'The slowest unit tests:'
sed -En '/Test run with/d; s/^✔ Test (.*) passed after ([0-9]+\.[0-9])[0-9]* seconds\.$/\2 s  \1/p' "$LOGS"/* |
  sort -rn | sed -n 1,15p
shopt -s nullglob
for log in "$LOGS"/*.failed; do
  echo "FAILED: $log"
  grep -av '^\(✔\|◇\)' "$log" || true
  echo "The last test to start: $(grep -a '^◇' "$log" | tail -n 1)"
done
exit $status
