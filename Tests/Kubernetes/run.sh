#!/usr/bin/env bash
# run.sh: starts a node, runs the documented procedures on it, and stops it; `make kubernetes`.
#   run.sh IMAGE [OLD_IMAGE]      files that `make image` built; the first installation uses OLD_IMAGE
# ONLY may name some of the groups in procedures.py, and WITHOUT those to leave out.
# Belongs here: the node's lifetime, and what is copied to it. Never here: the steps (procedures.py).
set -euo pipefail
HERE=$(cd "$(dirname "$0")" && pwd)
node=$HERE/node.sh
image=${1:?usage: run.sh IMAGE [OLD_IMAGE]}
old=${2:-$image}
for file in "$image" "$old"; do [ -f "$file" ] || { echo "run.sh: there is no image $file" >&2; exit 1; }; done
if "$node" run true 2>/dev/null; then echo "run.sh: a node is running; end it with $node down" >&2; exit 1; fi

trap '"$node" down' EXIT
"$node" up
"$node" load "$old" localhost/martlet:old
"$node" load "$image" localhost/martlet:new
"$node" load "$image" localhost/martlet:again
"$node" copy "$HERE" "$HERE"/../../Deploy/{chart,kubernetes} "$HERE/../../Documentation/migrate/Kubeadm.md"
read -ra selection <<<"${ONLY:-} --without ${WITHOUT:-}"
"$node" run python3 -u /tmp/Kubernetes/procedures.py "${selection[@]}"
