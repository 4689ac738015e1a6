#!/usr/bin/env bash
# arm64.sh: tests a cross build under qemu-user; `make test-arm64` builds what each part needs.
#   arm64.sh cluster [ARGUMENT...]       the tarball beside amd64 members, and data that moves between them
#   arm64.sh conformance [ARGUMENT...]   a selection of the conformance tests, or those that the arguments name
#   arm64.sh unit [ARGUMENT...]          the unit tests of Raft and Storage, without the slowest
#   arm64.sh sim [SEED...]               the same simulator runs on both architectures
# The emulator is not registered with the kernel, so an emulated program cannot execute another. That leaves out SQL,
# whose workers are processes, and the unit tests that expect a trap.
# Belongs here: which tests run, and how programs are started. Never here: the toolchain (Packaging/cross.sh).
set -euo pipefail
ROOT=$(cd "$(dirname "$0")/.." && pwd)
CROSS=$ROOT/Packaging/cross.sh
CONFORMANCE=(test_kv_{compact,compare,delete,put,range,txn}.py test_{auth,etcdctl,gzip,hash_kv,lease,tls,watch}.py
  test_cluster_basic.py)
# Each of these unit tests takes minutes in the emulator. The part `sim` covers random runs and crashes on arm64.
SLOW='ExplorationTests|RandomRunTests|FormatConverterTests/(random|shrinks)|MVCCHistoryTests|SnapshotCrashTests'
SLOW+='|PlainDatabaseTests/(freePages|historyScan|shapes)|tornAtEveryByte|largeIntent'
export MARTLET_TOOLS=${MARTLET_TOOLS:-$ROOT/.venv}
WORK=$(mktemp -d)
trap 'rm -rf "$WORK"' EXIT
cd "$ROOT"

pytest() {
  Tests/Conformance/tools.sh
  (cd Tests/Conformance && ./as_root.sh "$MARTLET_TOOLS/venv/bin/python" -m pytest -q "$@")
}

cluster() {
  tar -C "$WORK" --strip-components=1 -xf "$(ls -t .build-arm64/packages/martlet-*-linux-arm64.tar.gz | sed -n 1p)"
  # The emulator is given no libraries, so the tarball must bring all of them.
  sed -i "s|^exec |exec '$("$CROSS" qemu)' |" "$WORK/martlet"
  MARTLET_ARM64=$WORK/martlet pytest --target arm64-cluster "$@"
}

conformance() {
  printf '#!/bin/bash\nexec %q run %q "$@"\n' "$CROSS" "$ROOT/.build-arm64/release/martlet" >"$WORK/martlet"
  chmod 755 "$WORK/martlet"
  [ $# -gt 0 ] || set -- "${CONFORMANCE[@]}"
  MARTLET_BIN=$WORK/martlet pytest -n 2 -m 'not timed' "$@"
}

unit() {
  local traps
  traps=$(awk '$1 == "func" { name = $2; sub(/\(.*/, "", name) } /processExitsWith/ { print name }' \
    $(find Tests/{Raft,Storage}Tests -name '*.swift') | paste -sd '|')
  "$CROSS" run .build-arm64-unit/debug/martletPackageTests.xctest --testing-library swift-testing \
    --skip "[./]($traps)\\(" --skip "$SLOW" "$@"
}

# A run depends on the bytes of SQLite's pages, so the amd64 program uses Debian unstable's libraries too.
sim() {
  local seed scenario run passed=0 failed=0
  [ $# -gt 0 ] || set -- 1 2
  for scenario in Simulation/Scenarios/*.txt; do
    for seed in "$@"; do
      run=(--short --no-minimise --output "$WORK" --seed "$seed" --scenario "$scenario" --trace)
      if "$CROSS" enter .build-sim/release/martlet-sim "${run[@]}" "$WORK/amd64" >"$WORK/log" &&
        "$CROSS" run .build-arm64-sim/release/martlet-sim "${run[@]}" "$WORK/arm64" >"$WORK/log" &&
        [ -s "$WORK/amd64" ] && diff "$WORK"/{amd64,arm64} >"$WORK/log"; then
        passed=$((passed + 1))
      else
        echo "$scenario, seed $seed:"
        head "$WORK/log"
        failed=$((failed + 1))
      fi
    done
  done
  echo "$passed passed, $failed failed"
  [ $failed = 0 ]
}

case ${1:-} in
  cluster | conformance | unit | sim) "$@" ;;
  *) sed -n '3,6s/^# *//p' Tests/arm64.sh >&2; exit 2 ;;
esac
