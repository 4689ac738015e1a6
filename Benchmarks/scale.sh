#!/usr/bin/env bash
# scale.sh: measures one Martlet member with a large database: CPU and memory, restarts, a new member, freeing space.
# Belongs here: these steps and their timing. Never here: the load (shapes/shapes.go).
#
#   scale.sh BIN KEYS SIZE [UPDATES]
#   scale.sh .build/release/martlet 750000 20000     # 30 GB, half of it history; needs 20 GB in $TMPDIR
#
# UPDATES defaults to KEYS. setup.sh installs the tools. PEER_PREFIX and PEER_PORT: see cluster.sh.
set -euo pipefail
HERE=$(cd "$(dirname "$0")" && pwd)
[ $# -ge 3 ] || { sed -n '5,8p' "$0" >&2; exit 2; }
bin=$1 keys=$2 size=$3 updates=${4:-$2}
tools=${PEER_PREFIX:-$HOME/.cache/etcd-peer}/bin port=${PEER_PORT:-24790} quota=--quota-backend-bytes=68719476736
first=http://127.0.0.1:$port second=http://127.0.0.1:$((port + 2)) second_peer=http://127.0.0.1:$((port + 3))
top=$(mktemp -d) helpers=()
cluster() { "$HERE/cluster.sh" "$1" -d "$top/c" "${@:2}"; }
trap 'kill -9 "${helpers[@]}" 2>/dev/null || true; cluster wipe; rm -rf "$top"' EXIT

pid() { cat "$top/c/n1/pid"; }
shapes() { "$tools/shapes" -endpoints "$first" -pids "$(pid)" -keys "$keys" -size "$size" "$@"; }
now() { date +%s%3N; }
serves() { curl -sf -m 5 -o /dev/null "$1/v3/kv/range" -d '{"key":"eA=="}'; }
file_mb() { curl -s "$first/metrics" | awk '/^etcd_mvcc_db_total_size_in_bytes/ { printf "%d", $2 / 1e6 }'; }
cpu_ms() { awk '{ print ($14 + $15) * 10 }' "/proc/$(pid)/stat"; }

cluster start -b "$bin" -- "$quota" >/dev/null
shapes -ops "$updates" load update
shapes -ops 50000 get
echo "peak resident memory: $(awk '/^VmHWM/ { printf "%d", $2 / 1024 }' "/proc/$(pid)/status") MiB"

for signal in KILL TERM; do
  cluster kill 1 $signal >/dev/null
  began=$(now)
  cluster up 1 >/dev/null
  until serves "$first"; do sleep 0.01; done
  echo "restart after SIG$signal, until a linearizable read: $(($(now) - began)) ms"
done

# A learner can be promoted only once it has caught up.
"$tools/shapes" -endpoints "$first" -pids "$(pid)" -keys "$keys" -size "$size" -rate 500 -ops 5000000 update &
helpers=($!)
id=$("$tools/etcdctl" --endpoints "$first" member add n2 --learner --peer-urls "$second_peer" | awk 'NR == 1 { print $2 }')
env -C "$HERE" python3 -m launch n2 "$top/n2" "$second" "$second_peer" \
  "n1=http://127.0.0.1:$((port + 1)),n2=$second_peer" --state existing >"$top/n2.flags"
mapfile -t flags <"$top/n2.flags"
began=$(now)
"$bin" "${flags[@]}" "$quota" >"$top/n2.log" 2>&1 &
helpers+=($!)
until "$tools/etcdctl" --endpoints "$first" member promote "$id" >/dev/null 2>&1; do
  kill -0 "${helpers[@]}" || { cat "$top/n2.log"; exit 1; }
  sleep 0.5
done
until serves "$second"; do sleep 0.1; done
echo "new member during 500 updates per second, until it votes and serves: $(($(now) - began)) ms"
kill "${helpers[0]}"
until "$tools/etcdctl" --endpoints "$first" member remove "$id" >/dev/null 2>&1; do sleep 0.5; done

shapes delete compact
before=$(file_mb) cpu=$(cpu_ms) began=$(now)
while [ "$(file_mb)" -gt $((before / 10)) ] && [ $(($(now) - began)) -lt 1800000 ]; do sleep 1; done
echo "space returned in $((($(now) - began) / 1000)) s: $((before - $(file_mb))) of $before MB," \
  "with $(($(cpu_ms) - cpu)) ms of CPU"
