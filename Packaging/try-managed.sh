# try-managed.sh: the trial of a cluster with a managed CA, on five machines; try.sh reads it by `.`.
# The machines n1 to n5 are 10.0.0.1 to 10.0.0.5, on a bridge inside n1. No file is copied between them.
# Belongs here: the README's commands, and what only systemd shows. Never here: refusals (test_join.py).
README=$(dirname "$0")/../README.md
MANUAL=$(dirname "$0")/../Documentation/operate/ManagedCA.md
declare -A HOSTS=()

# Each machine's systemd needs control groups of its own, or it would stop the services of the others.
groups_of() { # NAME
  local top
  for top in /sys/fs/cgroup{,/systemd,/unified}; do
    [ ! -e "$top/cgroup.procs" ] || echo "$top/${WORK##*/}-$1"
  done
}

boot_host() { # NUMBER
  local name=n$1 group link=eth0
  cp -a "$ROOTS/$suite" "$WORK/$name"
  cp "$PACKAGES"/martlet_*.deb "$WORK/$name/root"
  echo "$name" >"$WORK/$name/etc/hostname"
  (
    for group in $(groups_of "$name"); do mkdir -p "$group" && echo $BASHPID >"$group/cgroup.procs"; done
    exec systemd-nspawn --quiet --register=no --keep-unit --boot --private-network --machine="$name" -D "$WORK/$name"
  ) </dev/null >"$WORK/log" 2>&1 &
  until process=$(pgrep -P $!) && on_it systemctl is-system-running --wait >/dev/null 2>&1; do sleep 0.1; done
  HOSTS[$name]=$process
  if [ "$1" = 1 ]; then
    # Without a MAC address of its own, the bridge would change it as hosts are added.
    nsenter -t "$process" -n ip link add $link address 02:00:00:00:00:01 type bridge
  else
    nsenter -t "${HOSTS[n1]}" -n ip link add "$name" master $link up type veth peer name $link netns "$process"
  fi
  nsenter -t "$process" -n sh -ec "ip address add 10.0.0.$1/24 dev $link; ip link set $link up"
}

add_host() { # NUMBER
  boot_host "$1"
  apt install ./martlet_*.deb
}

halt_hosts() {
  local name group
  [ ${#HOSTS[@]} -gt 0 ] || return 0
  process=
  kill -s SIGRTMIN+3 "${HOSTS[@]}"
  wait
  for name in "${!HOSTS[@]}"; do
    for group in $(groups_of "$name"); do find "$group" -depth -type d -delete; done
    rm -rf "${WORK:?}/$name"
  done
  HOSTS=()
}

at() { # NAME COMMAND: runs it in a shell there, and sets `said`
  process=${HOSTS[$1]}
  said=$(on_it bash -ec "$2" 2>&1) || fail "$1: $2: $said"
}

documented() { # WORDS: the README's command that begins with them
  sed -En "s/^(\\$ )?($1[^#]*).*/\\2/p" "$README" | head -n 1 | grep . || fail "the README lacks: $1"
}

runbook() { # HEADING: the commands in that section of the manual
  sed -n "/^## $1/,/^## /p" "$MANUAL" | sed -n '/^```/,/^```/{/^```/!p}'
}

invitation() { grep -o 'martlet join .*' <<<"$said"; }

settles() { # NAME TEXT: waits until its status has the text
  local deadline=$((SECONDS + 120))
  until at "$1" "${STATUS[*]} || true" && [[ $said = *"$2"* ]]; do
    [ $SECONDS -lt $deadline ] || fail "expected \"$2\", got: $said"
    sleep 1
  done
}

try_managed() {
  local number command variables
  for number in 1 2 3 4 5; do add_host $number; done
  at n1 'etcdctl put before cluster'
  variables=$(documented eval)
  began=$SECONDS
  at n1 "$(documented 'martlet cluster create') --yes"
  command=$(invitation)
  at n2 "$command"
  at n3 "$command"
  settles n3 'Verdict: healthy, tolerates 1 failure'
  sees 'before cluster' bash -c "$variables; etcdctl get before"
  passed 'turned a node with data into three members with 3 commands'

  at n2 "$(documented 'martlet token create')"
  at n4 "$(invitation)"
  passed 'added a fourth host with 2 commands'

  at n3 'systemctl mask --now martlet'
  settles n2 'n3 is down'
  at n2 "$(documented 'martlet token create')"
  at n5 "$(invitation) --replace=n3"
  settles n5 '[ca-exposed]'
  passed 'replaced a host at a new address with 2 commands'

  at n2 "$(documented 'martlet token create')"
  at n5 "$(runbook 'Join again' | sed "s/^martlet cluster join.*/$(invitation) --replace=n5/")"
  passed 'joined a host again'

  at n5 "$(documented 'martlet ca issue')"
  at n5 "martlet ca rotate; martlet ca renew shop; martlet ca rotate --clients-updated"
  at n5 'systemctl restart martlet'
  settles n5 'Verdict: healthy, tolerates 1 failure'
  sees 'before cluster' sh -c '. shop/env; etcdctl get before'
  passed 'rotated the CA'

  at n5 'martlet snapshot save snapshot.db; systemctl stop martlet
    rm -r /etc/martlet/martlet.env /var/lib/martlet/{pki,member}; systemctl start martlet'
  at n5 "$(runbook 'Backups and disasters' | sed 's/FILE/snapshot.db/; s/^martlet cluster create/& --yes/')"
  sees 'before cluster' bash -c "$variables; etcdctl get before"
  passed 'restored a snapshot under a new CA'
  halt_hosts
}
