#!/usr/bin/env bash
# steady.sh: an hour of steady load on three nodes with TLS; fails if leadership changed or anything was lost.
#
#   Benchmarks/steady.sh [-t SECONDS] [-r PUTS] [-m BIN] [-f MS] [-d DIR]
#
#   -t SECONDS how long                                                      (default 3600)
#   -r PUTS    a second, through all nodes; 12 watches hear of each          (default 100)
#   -m BIN     the binary to run; default: build it in release mode
#   -f MS      the disks hang for so long, one every five seconds: elections are then expected, and it reports
#              what they cost clients (elections.py)
#   -d DIR     where the servers keep their data while it runs               (default .build/steady)
#
# Run other work beside it: a busy machine is what it is about.
set -euo pipefail
HERE=$(cd "$(dirname "$0")" && pwd)
ROOT=$(cd "$HERE/.." && pwd)
PREFIX=${PEER_PREFIX:-$HOME/.cache/etcd-peer}
SECONDS_LONG=3600 RATE=100 BIN= HANG= DIR=$ROOT/.build/steady
while getopts t:r:m:f:d: flag; do
  case $flag in
    t) SECONDS_LONG=$OPTARG ;; r) RATE=$OPTARG ;; m) BIN=$OPTARG ;; f) HANG=$OPTARG ;; d) DIR=$OPTARG ;;
    *) sed -n '2,13p' "$0" >&2; exit 2 ;;
  esac
done
[ -x "$PREFIX/bin/loadgen" ] && [ -x "$PREFIX/bin/etcdctl" ] || "$HERE/setup.sh" >&2
if [ -z "$BIN" ]; then
  make -C "$ROOT" build >&2
  BIN=$ROOT/.build/release/martlet
fi

"$HERE/cluster.sh" wipe -d "$DIR"
trap '"$HERE/cluster.sh" wipe -d "$DIR"' EXIT
if [ -n "$HANG" ]; then
  mkdir -p "$ROOT/.build"
  export PEER_DISK=$ROOT/.build/slow_disk.so
  cc -shared -fPIC -O -o "$PEER_DISK" "$ROOT/Tests/Conformance/slow_disk.c"
fi
"$HERE/cluster.sh" start -n 3 -t -s -d "$DIR" -b "$BIN" >/dev/null
eval "$("$HERE/cluster.sh" env -d "$DIR")"
tls=(--cacert "$CACERT" --cert "$CERT" --key "$KEY" --endpoints "$ENDPOINTS")
term() {
  "$PREFIX/bin/etcdctl" "${tls[@]}" endpoint status -w json |
    python3 -c 'import json, sys; print(max(one["Status"]["raftTerm"] for one in json.load(sys.stdin)))'
}
before=$(term)
if [ -n "$HANG" ]; then
  "$PREFIX/venv/bin/python" "$HERE/elections.py" --cluster "$HERE/cluster.sh -d $DIR" --hang-ms "$HANG" \
    --seconds "$SECONDS_LONG" & hanging=$!
  trap 'kill "$hanging" 2>/dev/null || true; "$HERE/cluster.sh" wipe -d "$DIR"' EXIT
fi
result=$("$PREFIX/bin/loadgen" watch-fanout "${tls[@]}" --conns=12 --clients=12 --streams=12 --watchers=1 \
  --putters=12 --prefix=steady/ --rate="$RATE" --total=$((SECONDS_LONG * RATE)))
echo "$result"
# The load generator counts what fails, and ends with status 0 all the same.
python3 -c 'import json, sys; told = json.loads(sys.argv[1]); sys.exit(bool(told["errors"] or told["missing_events"]))' \
  "$result" || { echo 'steady: writes failed, or events are missing' >&2; exit 1; }
after=$(term)
"$HERE/cluster.sh" same -d "$DIR"
echo "new Raft terms during the run: $((after - before))"
if [ -n "$HANG" ]; then wait "$hanging"; else [ "$before" = "$after" ]; fi
if [ -z "$HANG" ] && grep 'turning clients away' "$DIR"/n*/log >&2; then exit 1; fi
