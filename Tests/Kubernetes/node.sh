#!/usr/bin/env bash
# node.sh: a confined single-node Kubernetes (kubeadm, kubelet, containerd, runc) with an S3 server.
#   node.sh up                installs the programs once, and starts a new node
#   node.sh load FILE NAME    imports an image under that name
#   node.sh copy PATH...      copies files or folders to the node's /tmp
#   node.sh run COMMAND...    runs a command on the node, such as kubectl or helm
#   node.sh down              ends every process of the node; its files stay until the next `up`
# NODE_DIR has the programs and the node's root directory. README.md describes the confinement, which must stay.
# Belongs here: the node, and what confines it. Never here: its configuration (etc/), tests (procedures.py).
set -euo pipefail
HERE=$(cd "$(dirname "$0")" && pwd)
DIR=$(realpath -m "${NODE_DIR:-$HOME/.cache/martlet-node}")
ROOT=$DIR/root CONDA=$DIR/tools/conda DEBIAN=$DIR/tools/debian
# The machine's user ID of the node's root.
OWNER=1000000000
ADDRESS=10.200.0.1 PODS=10.201.0.0/24 SERVICES=10.202.0.0/24
CONTROLLERS=(cpu cpuacct cpuset memory devices freezer blkio pids systemd)
LIBRARIES=/opt/debian/usr/lib/x86_64-linux-gnu
ENVIRONMENT=(PATH=/opt/conda/bin:/opt/debian/usr/bin:/opt/debian/usr/sbin:/usr/sbin:/usr/bin HOME=/root
  KUBECONFIG=/etc/kubernetes/admin.conf "LD_LIBRARY_PATH=$LIBRARIES" "XTABLES_LIBDIR=$LIBRARIES/xtables")

fail() { echo "node.sh: $*" >&2; exit 1; }

await() { # SECONDS COMMAND...
  local deadline=$((SECONDS + $1))
  shift
  until "$@" >/dev/null 2>&1; do
    [ $SECONDS -lt $deadline ] || fail "timed out: $*; see $ROOT/var/log"
    sleep 1
  done
}

install_programs() {
  local name debs
  for name in micromamba ip nsenter curl /usr/bin/python3; do
    command -v $name >/dev/null || fail "$name is missing; see $HERE/README.md"
  done
  [ -x "$CONDA/bin/minio" ] || micromamba create -q -y -p "$CONDA" -c conda-forge \
    kubernetes-{server,node,client}=1.34 kubernetes-helm coredns etcd minio-server
  [ ! -e "$DEBIAN/complete" ] || return 0
  debs=$(mktemp -d)
  chown _apt "$debs"
  apt-get -qq update
  (cd "$debs" && apt-get -qq download containerd runc containernetworking-plugins busybox-static libseccomp2 \
    iptables libip4tc2 libip6tc2 libxtables12 libnetfilter-conntrack3 libnfnetlink0 libmnl0)
  for name in "$debs"/*.deb; do dpkg-deb -x "$name" "$DEBIAN"; done
  rm -r "$debs"
  for name in ip{,6}tables{,-save,-restore}; do ln -sf xtables-legacy-multi "$DEBIAN/usr/sbin/$name"; done
  touch "$DEBIAN/complete"
}

make_root() { # KUBERNETES_VERSION ETCD_VERSION
  local name
  rm -rf --one-file-system "$ROOT"
  mkdir -p "$ROOT"/{dev,proc,sys,run,root,tmp,usr,old,opt/{conda,debian},var/{log,lib}}
  chmod 1777 "$ROOT/tmp"
  for name in bin sbin lib lib64; do ln -s "usr/$name" "$ROOT/$name"; done
  cp -r "$HERE/etc" "$ROOT"
  find "$ROOT/etc" -type f -exec sed -i \
    "s|@ADDRESS@|$ADDRESS|; s|@PODS@|$PODS|; s|@SERVICES@|$SERVICES|; s|@KUBERNETES@|$1|; s|@ETCD@|$2|" {} +
  ln -s ../run "$ROOT/var/run"
  ln -s ../proc/self/mounts "$ROOT/etc/mtab"
  cp -a /etc/{alternatives,ld.so.cache} "$ROOT/etc"
  cp -L /etc/os-release "$ROOT/etc"
  echo root:x:0:0::/root:/bin/bash >"$ROOT/etc/passwd"
  echo root:x:0: >"$ROOT/etc/group"
  printf '127.0.0.1 localhost\n%s node\n' $ADDRESS >"$ROOT/etc/hosts"
  echo "nameserver $ADDRESS" >"$ROOT/etc/resolv.conf"
  tr -d - </proc/sys/kernel/random/uuid >"$ROOT/etc/machine-id"
  chown -hR $OWNER:$OWNER "$ROOT"
}

make_cgroups() {
  local controller group name
  name=node-$(printf %s "$DIR" | cksum | cut -d' ' -f1)
  for controller in "${CONTROLLERS[@]}"; do
    group=/sys/fs/cgroup/$controller$(sed -En "s/^[0-9]+:(name=)?$controller://p" /proc/self/cgroup)
    [[ -f $group/tasks && ! -L /sys/fs/cgroup/$controller ]] || fail "$controller needs a cgroup v1 mount of its own"
    group=${group%/}/$name
    mkdir "$group"
    echo "$group" >>"$DIR/cgroups"
    case $controller in
      cpuset) cat "$group/../cpuset.cpus" >"$group/cpuset.cpus"; cat "$group/../cpuset.mems" >"$group/cpuset.mems" ;;
      memory) echo "${NODE_MEMORY:-6G}" >"$group/memory.limit_in_bytes" ;;
    esac
    # The node may create groups and move its processes, but not raise its own limits.
    chown $OWNER:$OWNER "$group" "$group"/{tasks,cgroup.procs}
  done
}

join_cgroups() {
  local group
  while read -r group; do echo $BASHPID >"$group/cgroup.procs"; done <"$DIR/cgroups"
}

init_pid() { # prints the first process of the node's PID namespace, or fails
  local pid
  [ -s "$DIR/cgroups" ] || return 1
  for pid in $(cat "$(head -1 "$DIR/cgroups")/cgroup.procs" 2>/dev/null); do
    if grep -qsP "^NSpid:.*\t$pid\t1\$" "/proc/$pid/status"; then echo "$pid"; return; fi
  done
  return 1
}

run() {
  local pid
  pid=$(init_pid) || { echo "node.sh: the node is not running" >&2; return 1; }
  (join_cgroups; exec nsenter --target "$pid" --all env -i "${ENVIRONMENT[@]}" "$@")
}

# Runs as the machine's root in a new mount namespace. It enters the node's root directory, and then drops privileges.
confine() {
  local name holder
  join_cgroups
  mount --bind "$ROOT" "$ROOT"
  cd "$ROOT"
  mount --bind -o ro /usr usr
  mount --bind -o ro "$CONDA" opt/conda
  mount --bind -o ro "$DEBIAN" opt/debian
  mount -t proc proc proc
  mount -t sysfs sysfs sys
  mount -t tmpfs -o mode=755,uid=$OWNER,gid=$OWNER tmpfs dev
  for name in null zero full random urandom tty; do : >dev/$name; mount --bind /dev/$name dev/$name; done
  pivot_root . old
  cd /
  umount -l /old
  # Only a process outside a user namespace can map a range of IDs into it.
  unshare --user sleep 30 &
  holder=$!
  until [ "$(readlink /proc/$holder/ns/user)" != "$(readlink /proc/self/ns/user)" ]; do sleep 0.1; done
  for name in uid gid; do echo "0 $OWNER 65536" >/proc/$holder/${name}_map; done
  exec nsenter --target $holder --user unshare --mount --net --pid --ipc --uts --cgroup --fork --kill-child \
    env -i "${ENVIRONMENT[@]}" bash -ec "$(declare -p ADDRESS SERVICES CONTROLLERS; declare -f init supervise); init"
}

supervise() { # FILE COMMAND...: keeps the command running once the file exists
  local file=$1
  shift
  while :; do [ ! -e "$file" ] || "$@" >>"/var/log/$1.log" 2>&1 || :; sleep 2; done &
}

# The node's first process.
init() {
  mount -t proc proc /proc
  mount -t sysfs sysfs /sys
  mount -t tmpfs tmpfs /run
  mkdir /dev/{pts,shm}
  mount -t tmpfs tmpfs /dev/shm
  mount -t devpts -o newinstance,ptmxmode=666 devpts /dev/pts
  ln -s pts/ptmx /dev/ptmx
  ln -s /proc/self/fd /dev/fd
  ln -s fd/0 /dev/stdin; ln -s fd/1 /dev/stdout; ln -s fd/2 /dev/stderr
  mount -t tmpfs tmpfs /sys/fs/cgroup
  for name in "${CONTROLLERS[@]}"; do
    mkdir "/sys/fs/cgroup/$name"
    mount -t cgroup -o "${name/systemd/none,name=systemd}" cgroup "/sys/fs/cgroup/$name"
  done
  mount --make-rshared /
  hostname node
  ip link set lo up
  # A bridge without ports holds the node's address, so no interface leads out.
  ip link add node0 type bridge
  ip address add "$ADDRESS/32" dev node0
  ip link set node0 up
  ip route add "$SERVICES" dev node0
  echo 1 >/proc/sys/net/ipv4/ip_forward
  supervise /etc/containerd containerd
  supervise /var/lib/kubelet/config.yaml kubelet --config=/var/lib/kubelet/config.yaml --node-ip="$ADDRESS" \
    --kubeconfig=/etc/kubernetes/kubelet.conf
  supervise /run/initialized kube-proxy --config=/etc/kube-proxy.yaml
  supervise /run/initialized coredns -conf /etc/Corefile
  MINIO_ROOT_USER=martlet MINIO_ROOT_PASSWORD=only-for-tests MINIO_UPDATE=off MINIO_BROWSER=off \
    supervise /run/initialized minio server --address "$ADDRESS:9000" /var/lib/minio
  : >/run/booted
  wait
}

load() { # FILE NAME
  local name
  name=$(run ctr --namespace k8s.io images import - <"$1" | sed -n 's/^unpacking \([^ ]*\) .*/\1/p' | sed -n 1p)
  [ "$name" = "$2" ] || run ctr --namespace k8s.io images tag --force "$name" "$2" >/dev/null
}

load_program() { # NAME:TAG PROGRAM [ENTRYPOINT]: imports an image of one program and its libraries
  local work file
  work=$(mktemp -d)
  install -D "$2" "$work/files/bin/${2##*/}"
  for file in /lib64/ld-linux-x86-64.so.2 $(ldd "$2" 2>/dev/null | grep -o '/[^ ]*' || :); do
    install -D "$file" "$work/files$file"
  done
  tar -C "$work/files" -cf "$work/layer.tar" .
  cat >"$work/config.json" <<END
{"architecture": "amd64", "os": "linux", "config": {"Env": ["PATH=/bin"], "Entrypoint": ${3:-null}},
 "rootfs": {"type": "layers", "diff_ids": ["sha256:$(sha256sum <"$work/layer.tar" | cut -c-64)"]}}
END
  echo "[{\"Config\": \"config.json\", \"RepoTags\": [\"localhost/$1\"], \"Layers\": [\"layer.tar\"]}]" \
    >"$work/manifest.json"
  tar -C "$work" -c manifest.json config.json layer.tar | load /dev/stdin "localhost/$1"
  rm -r "$work"
}

copy() {
  local path
  for path; do tar -C "$(dirname "$path")" -ch "$(basename "$path")" | run tar -C /tmp -x --no-same-owner; done
}

up() {
  local kubernetes etcd name
  ! init_pid >/dev/null || fail "a node is already running in $DIR"
  down
  mkdir -p "$DIR/tools"
  install_programs
  kubernetes=$("$CONDA/bin/kubeadm" version -o short)
  etcd=$("$CONDA/bin/etcd" --version | sed -n 's/^etcd Version: //p')-0
  make_root "$kubernetes" "$etcd"
  make_cgroups
  NODE_DIR=$DIR setsid unshare --mount --propagation private bash "$0" confine \
    </dev/null >"$ROOT/var/log/boot.log" 2>&1 &
  await 60 run test -e /run/booted
  await 60 run ctr version
  load_program pause:1 "$DEBIAN/bin/busybox" '["busybox", "sleep", "2147483647"]'
  load_program "etcd:$etcd" "$CONDA/bin/etcd"
  for name in kube-{apiserver,controller-manager,scheduler}; do
    load_program "$name:$kubernetes" "$CONDA/bin/$name"
  done
  run kubeadm init --config /etc/kubeadm.yaml >"$ROOT/var/log/kubeadm.log"
  run touch /run/initialized
  await 300 run kubectl wait --for=condition=Ready node/node --timeout=10s
}

# The kernel ends all processes of a PID namespace with the first, and its mounts and interfaces with the last.
down() {
  local pid group
  if pid=$(init_pid); then kill -KILL "$pid"; fi
  [ -f "$DIR/cgroups" ] || return 0
  while read -r group; do
    [ ! -d "$group" ] || await 60 find "$group" -depth -type d -delete
  done <"$DIR/cgroups"
  rm "$DIR/cgroups"
}

case ${1:-} in
  up | load | copy | run | down | confine) [ "$(id -u)" = 0 ] || fail "needs root"; "$@" ;;
  *) sed -n '2,8s/^# //p' "$0"; exit 2 ;;
esac
