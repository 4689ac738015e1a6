#!/usr/bin/env bash
# run.sh: Martlet beside etcd on this machine, in turn; prints one table with ratios.
#
#   Benchmarks/run.sh                     everything: about 20 minutes on 2 cores
#   Benchmarks/run.sh -r 1 -s 0.2 -k 0    a quick look: one repeat, a fifth of the load, no big data
#
#   -r N       repeats of every workload, etcd and Martlet interleaved             (default 3)
#   -s F       multiplies the operations of every workload                         (default 1)
#   -k N       keys of the big-data part, of one node; 0 leaves it out             (default 1000000)
#   -S N       keys of 100 bytes for `snapshot save`, loaded again in each repeat  (default 0)
#   -c CONFIG  the shape of both: 1n is one node; 3ntls-split three with TLS and HTTP on a port of its
#              own, etcd's best TLS mode (matrix.sh has more); CPU is summed over nodes  (default 1n)
#   -w a,b     only these workloads (bench.py --list names them), or none
#   -m BIN     the binary to measure as Martlet; default: build it in release mode
#   -e BIN     the binary to measure it against; default: etcd, installed by setup.sh when missing
#   -v NAME=BIN  a further server to compare Martlet with; repeatable
#   -d DIR     where the servers keep their data and the results stay  (default .build/bench)
#
# Results: DIR/{results,bigdata,snapshot}.jsonl, one line a run; DIR/table.txt is what is printed.
# Compare only figures of one such run: the same server moves by 10 to 40 % from hour to hour.
# PEER_PREFIX, PEER_PORT, PEER_NICE: see setup.sh and cluster.sh.
set -euo pipefail
HERE=$(cd "$(dirname "$0")" && pwd)
ROOT=$(cd "$HERE/.." && pwd)
PREFIX=${PEER_PREFIX:-$HOME/.cache/etcd-peer}
REPEATS=3 SCALE=1 KEYS=1000000 CONFIG=1n ONLY= MARTLET= ETCD= DIR=$ROOT/.build/bench
SNAPSHOT_KEYS=0 OTHERS=()
while getopts r:s:k:S:v:c:w:m:e:d: flag; do
  case $flag in
    r) REPEATS=$OPTARG ;; s) SCALE=$OPTARG ;; k) KEYS=$OPTARG ;; c) CONFIG=$OPTARG ;; w) ONLY=$OPTARG ;;
    m) MARTLET=$OPTARG ;; e) ETCD=$OPTARG ;; d) DIR=$OPTARG ;; S) SNAPSHOT_KEYS=$OPTARG ;; v) OTHERS+=("$OPTARG") ;;
    *) sed -n '2,20p' "$0" >&2; exit 2 ;;
  esac
done
say() { printf 'bench: %s\n' "$*" >&2; }

if [ ! -x "$PREFIX/bin/benchmark" ] || [ ! -x "$PREFIX/bin/loadgen" ] || [ ! -x "$PREFIX/bin/etcd" ] ||
  ! "$PREFIX/venv/bin/python" -c 'import grpc' 2>/dev/null; then
  say "installing etcd into $PREFIX"
  "$HERE/setup.sh" >&2
fi
ETCD=${ETCD:-$PREFIX/bin/etcd}
if [ -z "$MARTLET" ]; then
  say 'building Martlet in release mode'
  make -C "$ROOT" build >&2
  MARTLET=$ROOT/.build/release/martlet
fi

mkdir -p "$DIR"
DIR=$(cd "$DIR" && pwd)
RESULTS=$DIR/results.jsonl BIG=$DIR/bigdata.jsonl
rm -f "$BIG" "$DIR"/{snapshot.jsonl,floor.jsonl,table.txt}
: >"$RESULTS"
# What the table has targets for, and the rest of what a node does.
ONLY=${ONLY:-idle,put-seq,put-seq-leader,put-c100,put-c1000,range-lin-1,range-lin-leader,range-lin,range-ser,range-page1000,range-large,txn-put4,txn-mixed,mixed-3to1,watch-100x200,watch-100xmax,lease-keepalive,lease-cycle,v2-set,v2-get}
[ "$ONLY" != none ] || ONLY=
# API v2 is measured on servers of its own: all else is to have none of it.
measure() { # WORKLOADS MATRIX-ARGUMENT...
  local only=$1
  shift
  [ -z "$only" ] || PEER_DISK=$DIR "$HERE/matrix.sh" -r "$REPEATS" -o "$RESULTS" -x "--only $only --scale $SCALE" \
    "$@" -v "etcd=$ETCD" -v "martlet=$MARTLET" "${OTHERS[@]/#/-v}" "$CONFIG" >"$DIR/summary.txt"
}
named() { tr , '\n' <<<"$ONLY" | grep "$@" -e '^v2-' | paste -sd, || true; }
measure "$(named -v)"
case $CONFIG in
  *tls*) ;; # its load speaks plain HTTP
  *)
    case $("$ETCD" --version) in
      'etcd Version: 3.'[6-9]*) ETCD=$PREFIX/bin/etcd measure "$(named)" -f --enable-v2 ;; # 3.6 removed API v2
      *) measure "$(named)" -f --enable-v2 ;;
    esac
    ;;
esac

data=$DIR/bigdata
trap '"$HERE/cluster.sh" wipe -d "$data"' EXIT
big() { # KEYS BIGDATA-ARGUMENT...
  [ "$1" != 0 ] && [ "$CONFIG" = 1n ] || return 0
  for server in "etcd=$ETCD" "martlet=$MARTLET" "${OTHERS[@]}"; do
    say "$1 keys: ${server%%=*}"
    "$HERE/cluster.sh" wipe -d "$data"
    "$HERE/cluster.sh" start -d "$data" -n 1 -b "${server#*=}" >/dev/null
    "$PREFIX/venv/bin/python" "$HERE/bigdata.py" --cluster "$HERE/cluster.sh -d $data" --label "${server%%=*}" \
      --keys "$@" >/dev/null
    "$HERE/cluster.sh" wipe -d "$data"
  done
}
big "$KEYS" --out "$BIG"
for _ in $(seq "$REPEATS"); do big "$SNAPSHOT_KEYS" --val-size 100 --snapshot-only --out "$DIR/snapshot.jsonl"; done
[ -s "$RESULTS" ] || [ -s "$BIG" ] || exit 0
{
  printf '%s cores, Linux %s; fdatasync into preallocated space: ' "$(nproc)" "$(uname -r)"
  python3 "$HERE/fsync.py" "$DIR" 500 | grep '"prealloc", "bytes": 4096'
  python3 "$HERE/compare.py" "$RESULTS" "$BIG"
  ! grep -q '"workload": "v2-' "$RESULTS" || echo 'v2 rows: etcd 3.5 takes the place of a newer etcd'
} | tee "$DIR/table.txt"
