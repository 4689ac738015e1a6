#!/usr/bin/env bash
# try.sh: installs the packages as people do, on machines of their own whose systemd runs; moves from etcd and back;
# starts the archive and the image. `make try-packages`.
#   try.sh [SUITE...]      default: bookworm trixie; noble is Ubuntu 24.04
# Needs root, apt's network, 3 GB of disk, and what deb.sh, tarball.sh and image.sh have left in .build/packages.
# MARTLET_PACKAGES names another folder of packages, MARTLET_ROOTS a folder that keeps the root file systems for later
# runs, and MARTLET_TRIALS some of the trials below, such as "martlet_cluster etcd_cluster". The trials total_loss
# and migration need KUBE_BIN, a folder with kube-apiserver, kubectl and minio; migration also needs the etcd 3.5 of
# Tests/Conformance/tools.sh --etcd.
# Belongs here: what a user does and sees. Never here: how the server behaves (Tests/Conformance).
set -euo pipefail
PACKAGES=$(cd "${MARTLET_PACKAGES:-$(dirname "$0")/../.build/packages}" && pwd)
TRIALS=${MARTLET_TRIALS:-martlet etcd places martlet_cluster etcd_cluster managed ${KUBE_BIN:+total_loss migration}}
MIRROR=${MARTLET_MIRROR:-http://deb.debian.org/debian}
UBUNTU=${MARTLET_UBUNTU_MIRROR:-http://archive.ubuntu.com/ubuntu}
[ $# -gt 0 ] || set -- bookworm trixie
[ "$(id -u)" = 0 ] || { echo 'try.sh must run as root, because it creates root file systems' >&2; exit 1; }
apt-get -qq -o DPkg::Lock::Timeout=300 install -y --no-install-recommends debootstrap systemd-container skopeo umoci \
  iproute2 >/dev/null
WORK=$(mktemp -d /var/tmp/martlet-try.XXXXXX)
ROOTS=${MARTLET_ROOTS:-$WORK}
trap '[ $? = 0 ] || cat "$WORK/log" >&2; halt_outsiders; halt_hosts; halt; rm -rf "$WORK"' EXIT
CLEAN=(env -i PATH=/usr/sbin:/usr/bin:/sbin:/bin LC_ALL=C.UTF-8 DEBIAN_FRONTEND=noninteractive ETCDCTL_API=3)
process= began=0

# ---- machines -----------------------------------------------------------------------------------
make_root() { # a root file system, in whose cache are the packages that come later
  local components=main mirror=$MIRROR
  root=$ROOTS/$suite.new
  rm -rf "$root"
  # etcd is in Ubuntu's second component.
  [ "$suite" != noble ] || components=main,universe mirror=$UBUNTU
  debootstrap --variant=minbase --include=systemd-sysv,dbus --components="$components" "$suite" "$root" "$mirror"
  echo '127.0.0.1 localhost box' >"$root/etc/hosts"
  cp "$PACKAGES"/*.deb "$root/root"
  systemd-nspawn --quiet --register=no --keep-unit -D "$root" "${CLEAN[@]}" sh -euc 'apt-get update; cd /root
    apt-get install -y --download-only ./martlet_*.deb ./martlet-etcd_*.deb
    apt-get install -y --download-only etcd-server; rm ./*.deb'
  mv "$root" "$ROOTS/$suite"
}

boot() { # starts a copy of the root file system, with a network of its own
  cp -a "$ROOTS/$suite" "$WORK/machine"
  cp "$PACKAGES"/*.deb "$WORK/machine"/root
  systemd-nspawn --quiet --register=no --keep-unit --boot --private-network --machine=box -D "$WORK/machine" \
    </dev/null >"$WORK/log" 2>&1 &
  until process=$(pgrep -P $!) && on_it systemctl is-system-running --wait >/dev/null 2>&1; do sleep 0.1; done
}

halt() {
  [ -n "$process" ] || return 0
  kill -s SIGRTMIN+3 "$process"
  process=
  wait
  rm -rf "$WORK/machine"
}

on_it() { nsenter --target "$process" --all --wdns=/root "${CLEAN[@]}" "$@"; }

# ---- what is done, and what is to be seen ---------------------------------------------------------
apt() { on_it sh -c "apt-get -y $*" >"$WORK/log" 2>&1; }

sees() { # WANTED COMMAND...
  local wanted=$1 said
  shift
  said=$(on_it "$@" 2>&1 | xargs) || true
  [ "$said" = "$wanted" ] && return 0
  printf '%s: %s\n  expected: %s\n  got: %s\n' "$suite" "$*" "$wanted" "$said" >&2
  on_it journalctl --no-pager -n 30 >&2
  exit 1
}

passed() {
  printf '%s: %s, %s s\n' "$suite" "$1" $((SECONDS - began))
  began=$SECONDS
}

try_martlet() {
  boot
  # The release after this one, as far as apt can tell.
  dpkg-deb -R "$PACKAGES"/martlet_*.deb "$WORK/next"
  sed -i 's/^Version: .*/&+1/' "$WORK/next/DEBIAN/control"
  dpkg-deb -Znone -b "$WORK/next" "$WORK/machine"/root/next.deb >"$WORK/log"
  rm -r "$WORK/next"
  began=$SECONDS
  apt install ./martlet_*.deb
  sees OK etcdctl put greeting hello
  sees 'greeting hello' etcdctl get greeting
  passed 'installed, wrote and read a key'
  apt install ./next.deb
  sees 'greeting hello' etcdctl get greeting
  apt remove martlet
  apt install ./martlet_*.deb
  sees 'greeting hello' etcdctl get greeting
  apt purge martlet
  sees gone sh -c '[ -e /var/lib/martlet ] || echo gone'
  passed 'upgraded, removed, reinstalled, purged'
  try_others
  halt
  boot
  try_member
  halt
}

try_member() { # the files of "martlet init", copied before the package is installed
  apt install ./martlet_*.deb
  on_it martlet init --members=n1=127.0.0.1 --out cluster >"$WORK/log" 2>&1
  apt purge martlet
  on_it sh -c 'mkdir -p /etc/martlet; cp cluster/n1/* /etc/martlet'
  apt install ./martlet_*.deb
  sees enabled systemctl is-enabled martlet
  on_it systemctl start --no-block martlet
  on_it martlet bootstrap --wait=60s >"$WORK/log" 2>&1
  on_it systemctl start martlet
  sees OK sh -c '. cluster/admin/env; etcdctl put greeting hello'
  sees 'Verdict: healthy, tolerates no failure' sh -c 'martlet status | grep Verdict'
  sees 'the configuration of n1 from /etc/martlet/martlet.env is valid' martlet check
  passed 'bootstrapped a member with mutual TLS'
}

try_others() { # the archive and the image; etcdctl is there, and the port is free
  cp "$(ls -t "$PACKAGES"/martlet-*-linux-*.tar.gz | sed -n 1p)" "$WORK/machine/root"
  on_it sh -c 'tar -xf martlet-*-linux-*.tar.gz; mv martlet-*/ /opt/martlet'
  on_it systemd-run --quiet --unit=archive -p Type=notify /opt/martlet/martlet --data-dir=/tmp/archive
  sees OK etcdctl put greeting hello
  on_it systemctl stop archive
  passed 'started the server from the tarball'
  on_it /opt/martlet/martlet-lab /opt/martlet/share/martlet/lab/experiments/sites.txt --trials 6 >/dev/null
  passed 'ran the lab from the tarball'

  local archive config settings start health inside
  archive=oci-archive:$(ls -t "$PACKAGES"/martlet-*-image-*.tar | sed -n 1p)
  skopeo copy --quiet "$archive" "oci:$WORK/layout:it"
  umoci unpack --image "$WORK/layout:it" "$WORK/machine/opt/image"
  rm -r "$WORK/layout"
  config=$(skopeo inspect --config --raw "$archive")
  words() { python3 -c "import json, sys; print(*json.load(sys.stdin)['config']$1, sep='\\n')" <<<"$config"; }
  mapfile -t settings < <(words "['Env']")
  mapfile -t start < <(words "['Entrypoint']")
  mapfile -t health < <(words "['Healthcheck']['Test'][1:]")
  on_it mkdir /opt/image/rootfs/dev
  on_it mount --bind /dev /opt/image/rootfs/dev
  inside=(chroot "--userspec=$(words "['User'].split()"):" /opt/image/rootfs /bin/env -i "${settings[@]}")
  on_it systemd-run --quiet --unit=image "${inside[@]}" "${start[@]}"
  until on_it "${inside[@]}" "${health[@]}" 2>/dev/null; do sleep 0.1; done
  sees OK etcdctl put greeting hello
  passed 'started the image, and its health check passed'
}

try_etcd() {
  boot
  apt install etcd-server etcd-client
  sees OK etcdctl put from etcd
  on_it sh -c 'echo ETCD_LOG_LEVEL=warn >>/etc/default/etcd'
  began=$SECONDS
  apt install ./martlet_*.deb ./martlet-etcd_*.deb
  sees 'from etcd' etcdctl get from
  sees OK etcdctl put from martlet
  passed 'migrated from etcd'
  apt purge etcd-server
  sees ETCD_LOG_LEVEL=warn tail -n 1 /etc/default/etcd
  sees enabled systemctl is-enabled etcd
  on_it systemctl restart etcd
  sees 'from martlet' etcdctl get from
  passed 'purged etcd-server'
  apt remove martlet-etcd
  apt install ./martlet-etcd_*.deb
  sees 'from martlet' etcdctl get from
  apt install -o Dpkg::Options::=--force-confold etcd-server
  sees 'from martlet' etcdctl get from
  sees OK etcdctl put from 'etcd again'
  apt install ./martlet-etcd_*.deb
  sees 'from etcd again' etcdctl get from
  passed 'rolled back to etcd, and migrated again'
  halt
}

try_places() { # etcd's data where its owner put it
  local setting
  boot
  began=$SECONDS
  apt install etcd-server etcd-client
  on_it sh -c 'echo "data-dir: /var/lib/etcd/mine" >/etc/etcd.yaml; install -d -o etcd -g etcd -m 700 /srv/etcd'
  for setting in ETCD_CONFIG_FILE=/etc/etcd.yaml ETCD_DATA_DIR=/srv/etcd; do
    on_it sh -c "echo $setting >/etc/default/etcd; systemctl restart etcd"
    sees OK etcdctl put by "$setting"
    apt install ./martlet_*.deb ./martlet-etcd_*.deb
    sees "by $setting" etcdctl get by
    apt purge etcd-server
    on_it systemctl restart etcd
    sees "by $setting" etcdctl get by
    sees OK etcdctl put by martlet
    apt install -o Dpkg::Options::=--force-confold etcd-server
    sees 'by martlet' etcdctl get by
    passed "migrated from etcd with $setting, and rolled back"
  done
  halt
}

. "$(dirname "$0")/try-cluster.sh"
. "$(dirname "$0")/try-managed.sh"
. "$(dirname "$0")/try-total-loss.sh"
. "$(dirname "$0")/try-migration.sh"

for suite; do
  [ -d "$ROOTS/$suite" ] || make_root >"$WORK/log" 2>&1
  for trial in $TRIALS; do "try_$trial"; done
  rm -rf "${WORK:?}/$suite"
done
