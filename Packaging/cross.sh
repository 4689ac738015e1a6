#!/usr/bin/env bash
# cross.sh: builds for arm64 on amd64 with the Swift compiler of Debian unstable, and runs the result under qemu-user.
#   cross.sh setup                   downloads and unpacks the compiler and the arm64 libraries, unless that is done
#   cross.sh build FOLDER FLAG...    swift build, with that scratch path; runs setup first
#   cross.sh run PROGRAM ARGUMENT... runs an arm64 program
#   cross.sh enter COMMAND...        runs a command among the compiler's files
#   cross.sh sysroot | qemu          prints the folder of the arm64 libraries, or the emulator's path
# Everything is kept in MARTLET_CROSS, by default ~/.cache/martlet-cross; remove that folder to update it. Nothing is
# installed. The packages come from MARTLET_MIRROR, by default the mirror that apt uses.
# Belongs here: the cross toolchain. Never here: Martlet's build flags (Makefile), what is packaged (the other scripts).
set -euo pipefail
CACHE=$(realpath -m "${MARTLET_CROSS:-${XDG_CACHE_HOME:-$HOME/.cache}/martlet-cross}")
COMPILER=$CACHE/amd64
SYSROOT=$CACHE/arm64
QEMU=$COMPILER/usr/bin/qemu-aarch64
COMPILER_PACKAGES=(swiftlang bash coreutils dash git g++ libc6-dev pkgconf qemu-user liblz4-1 libsqlite3-0)
# The last four are for the image.
SYSROOT_PACKAGES=(swiftlang g++ libc6-dev libcrypt-dev libsqlite3-dev libssl-dev liblz4-dev libnghttp2-dev
  zlib1g-dev libyaml-dev busybox-static ca-certificates curl etcd-client)

download() { # ARCHITECTURE PACKAGE...: with their dependencies, by an apt that shares no state with the machine's
  local state=$CACHE/apt-$1 mirror
  mirror=${MARTLET_MIRROR:-$(apt-get indextargets --format '$(REPO_URI)' 'Label: Debian' | sed -n 1p)}
  [ -n "$mirror" ] || { echo 'apt knows no Debian mirror: run apt-get update, or set MARTLET_MIRROR' >&2; return 1; }
  mkdir -p "$state"/{lists/partial,archives/partial,empty}
  touch "$state/status"
  echo "deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] $mirror unstable main" >"$state/sources.list"
  # The machine's settings supply proxies and credentials. Its hooks would act on the machine, so they are cleared.
  cat >"$state/apt.conf" <<END
#clear APT::Update;
#clear APT::Architectures;
APT { Architecture "$1"; Architectures { "$1"; }; Install-Recommends "false"; Sandbox::User "$(id -un)"; };
Dir { State "$state"; State::status "$state/status"; Cache "$state"; };
Dir::Etc { SourceList "$state/sources.list"; SourceParts "$state/empty"; };
END
  apt-get -c "$state/apt.conf" -qq update --error-on=any
  apt-get -c "$state/apt.conf" -qq autoclean
  apt-get -c "$state/apt.conf" -qq install -y --download-only "${@:2}"
}

unpack() { # ARCHITECTURE: also records what dpkg-query and dpkg-shlibdeps need to know about the packages
  local root=$CACHE/$1 deb name control=$CACHE/apt-$1/control
  rm -rf "$root"
  mkdir -p "$root"/{DEBIAN,usr/lib,var/lib/dpkg/{info,updates}}
  ln -s usr/lib "$root/lib"
  for deb in "$CACHE/apt-$1"/archives/*.deb; do
    rm -rf "$control"
    dpkg-deb -e "$deb" "$control"
    name=$(sed -n 's/^Package: //p' "$control/control")
    dpkg-deb --fsys-tarfile "$deb" | tar -C "$root" -xv --keep-directory-symlink --exclude=./usr/share/{doc,man} |
      sed 's|^\.||; s|/$||; /^$/d' >"$root/var/lib/dpkg/info/$name.list"
    { cat "$control/control"; printf 'Status: install ok installed\n\n'; } >>"$root/var/lib/dpkg/status"
    for name in shlibs symbols; do [ ! -f "$control/$name" ] || cat "$control/$name" >>"$root/DEBIAN/$name"; done
  done
}

setup() {
  local wanted="${COMPILER_PACKAGES[*]}; ${SYSROOT_PACKAGES[*]}" compiler status=0
  mkdir -p "$CACHE"
  exec 9>"$CACHE/lock"
  flock 9
  [ "$(cat "$CACHE/ready" 2>/dev/null)" != "$wanted" ] || return 0
  echo "Unpacking Debian unstable's Swift and its arm64 libraries in $CACHE" >&2
  { download amd64 "${COMPILER_PACKAGES[@]}"; unpack amd64; } &
  compiler=$!
  { download arm64 "${SYSROOT_PACKAGES[@]}"; unpack arm64; } &
  wait $! || status=$?
  wait $compiler && [ $status = 0 ] || exit 1
  # The compiler looks here for the static runtime of its target.
  ln -sf ../libexec/swift/lib/swift_static "$SYSROOT/usr/lib"
  echo "$wanted" >"$CACHE/ready"
}

enter() { # COMMAND...: in a mount namespace where /usr is the compiler's; sources and git's settings stay in place
  local apart=(unshare --mount)
  [ "$(id -u)" = 0 ] || apart+=(--map-root-user)
  exec "${apart[@]}" sh -euc 'mount --bind "$0/usr" /usr; exec "$@"' "$COMPILER" \
    env PATH=/usr/libexec/swift/bin:/usr/bin "$@"
}

build() { # FOLDER FLAG...
  local resources=$SYSROOT/usr/lib/swift
  [[ " $* " != *' --static-swift-stdlib '* ]] || resources+=_static
  (setup)
  mkdir -p "$1"
  cat >"$1/destination.json" <<END
{
  "version": 1, "target": "aarch64-unknown-linux-gnu", "sdk": "$SYSROOT", "toolchain-bin-dir": "/usr/libexec/swift/bin",
  "extra-cc-flags": ["-fPIC"], "extra-cpp-flags": [],
  "extra-swiftc-flags": ["-sdk", "$SYSROOT", "-use-ld=lld"]
}
END
  export PKG_CONFIG_SYSROOT_DIR=$SYSROOT PKG_CONFIG_LIBDIR=$SYSROOT/usr/lib/aarch64-linux-gnu/pkgconfig
  enter swift build --destination "$1/destination.json" --pkg-config-path "$PKG_CONFIG_LIBDIR" --scratch-path "$@" \
    -Xswiftc -resource-dir -Xswiftc "$resources"
}

case ${1:-} in
  build) build "${@:2}" ;;
  setup) setup ;;
  enter) enter "${@:2}" ;;
  run) exec "$QEMU" -L "$SYSROOT" -E LD_LIBRARY_PATH=/usr/libexec/swift/lib/swift/linux "${@:2}" ;;
  sysroot) echo "$SYSROOT" ;;
  qemu) echo "$QEMU" ;;
  *) sed -n '3,7s/^# *//p' "$0" >&2; exit 2 ;;
esac
