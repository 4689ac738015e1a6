#!/usr/bin/env bash
# run.sh: looks for data races with ThreadSanitizer; `make races`.
#   run.sh build FLAG...               builds the server and the unit tests, with these flags of `swift build`
#   run.sh unit [ARGUMENT...]          runs the unit tests that use threads, or those that the arguments select
#   run.sh conformance [ARGUMENT...]   runs a selection of the conformance tests, or those that the arguments name
# The sanitizer follows the declared ordering of each atomic operation, so on amd64 it also finds a relaxed store that
# publishes data, which would fail only on arm64.
# Belongs here: the sanitizer's settings, and which tests run. Never here: what a test expects.
set -euo pipefail
HERE=$(cd "$(dirname "$0")" && pwd)
cd "$HERE/../.."
BUILD=$PWD/.build-races
UNIT='TransportTests|\.(PageConcurrency|Backup|DiskReadThread|Lifetime|Logging|LoopEnvironment|LoopTimer|Metrics'
UNIT+='|PeerNetwork|ServiceEndpoints|SnapshotExchange|Start|Stop|Watchdog)Tests'
CONFORMANCE=(test_{auth_cluster,cluster_basic,lease,lock_election,maintenance,metrics,watch}.py)
export MARTLET_TOOLS=${MARTLET_TOOLS:-$PWD/.venv}
# With one client loop, as on two processors, races between loops cannot occur.
export MARTLET_CLIENT_LOOPS=${MARTLET_CLIENT_LOOPS:-3}
export TSAN_OPTIONS="suppressions='$HERE/suppressions.txt'"

build() {
  local lock='$s15Synchronization12_MutexHandleV9_lockSlowyys6UInt32VF'
  local unlock='$s15Synchronization12_MutexHandleV11_unlockSlowyyF'
  local link=(-Xlinker "$BUILD/runtime.o" -Xlinker "--wrap=$lock" -Xlinker "--wrap=$unlock"
    -Xlinker --wrap=swift_once)
  mkdir -p "$BUILD"
  clang -c -fPIC -DLOCK_SYMBOL="\"$lock\"" -DUNLOCK_SYMBOL="\"$unlock\"" "$HERE/runtime.c" -o "$BUILD/runtime.o"
  swiftc -sanitize=thread "${link[@]}" "$HERE/Probe.swift" -o "$BUILD/probe"
  "$BUILD/probe"
  [[ $("$BUILD/probe" racy 2>&1) = *'WARNING: ThreadSanitizer'* ]] || { echo 'the planted race was missed' >&2; exit 1; }
  MARTLET_UNIT=races swift build --build-tests --sanitize=thread "${link[@]}" "$@" --scratch-path "$BUILD"
}

# Reports go to files, because a test may kill a member, or ignore its output and exit status.
watched() { # NAME COMMAND...
  local reports=$BUILD/reports/$1 status=0
  rm -rf "$reports"
  mkdir -p "$reports"
  TSAN_OPTIONS+=" log_path='$reports/process'" "${@:2}" || status=$?
  [ -n "$(ls "$reports")" ] || return $status
  sed -n '/^SUMMARY/p' "$reports"/* | sort | uniq -c | swift demangle --simplified
  echo "ThreadSanitizer wrote reports to $reports" >&2
  return 1
}

unit() {
  [ $# -gt 0 ] || set -- --filter "$UNIT"
  watched unit "$BUILD/debug/martletPackageTests.xctest" --testing-library swift-testing --no-parallel "$@"
}

conformance() {
  [ $# -gt 0 ] || set -- "${CONFORMANCE[@]}"
  cd Tests/Conformance
  ./tools.sh
  MARTLET_BIN=$BUILD/debug/martlet watched conformance \
    ./as_root.sh "$MARTLET_TOOLS/venv/bin/python" -m pytest -q -n 2 -m 'not timed' "$@"
}

case ${1:-} in
  build | unit | conformance) "$@" ;;
  *) sed -n '3,5s/^# *//p' "$HERE/run.sh" >&2; exit 2 ;;
esac
