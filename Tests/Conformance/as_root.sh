#!/usr/bin/env bash
# as_root.sh COMMAND...: runs it with the right to make network namespaces (network.py), and apart from the machine:
# - in a network of its own, loopback and what the tests make, so that nobody takes the port of a member that is down;
# - with its temporary files in memory, which are gone at the end, if 8 GiB are free. The hundreds of servers of a run
#   would else keep the disk so busy that leaders hand over, as they must. A TMPDIR that is set stays.
# Anyone but root becomes root of a user namespace; files stay the caller's. Needs no sudo. Root goes on without all
# this where no namespace can be made, as in many containers.
set -euo pipefail
apart=(unshare --net --mount)
# Every server fills WAL segments of 64 MiB. Huge pages halve the cost of that, but not every kernel has them.
prepare='mount -t tmpfs -o huge=within_size tmpfs /run 2>/dev/null || mount -t tmpfs tmpfs /run; ip link set lo up'
if [ "$(id -u)" != 0 ]; then
  apart+=(--map-root-user)
elif ! "${apart[@]}" sh -euc "$prepare" 2>/dev/null; then
  exec "$@"
fi
free=$(awk '/^MemAvailable:/ { print int($2 / 1048576) }' /proc/meminfo)
if [ -z "${TMPDIR:-}" ] && [ "$free" -ge 8 ]; then export TMPDIR=/run; fi
exec "${apart[@]}" sh -euc "$prepare"'; exec "$@"' sh "$@"
