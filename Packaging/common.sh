# common.sh: what the scripts of this folder share; they read it by `.`.
# Belongs here: the program, its release and libraries, missing tools. Never here: any one package.
ROOT=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd)
MARTLET=$(realpath "${1:-$ROOT/.build/release/martlet}")
TESTBED=${MARTLET%/*}/martlet-testbed
LAB=${MARTLET%/*}/martlet-lab
for program in "$TESTBED" "$LAB"; do
  [ -x "$program" ] || { echo "$program is missing: run make testbed" >&2; exit 1; }
done
PACKAGES=$(realpath -m "${2:-$ROOT/.build/packages}")
WORK=$(mktemp -d)
trap 'rm -rf "$WORK"' EXIT
mkdir -p "$PACKAGES"
# One time for all files, so that the same sources make the same packages.
export SOURCE_DATE_EPOCH=${SOURCE_DATE_EPOCH:-$(git -C "$ROOT" log -1 --format=%ct 2>/dev/null || date +%s)}

needs() { # COMMAND PACKAGE: installs a package of Debian if a command is missing
  ! command -v "$1" >/dev/null || return 0
  local sudo=; [ "$(id -u)" = 0 ] || sudo=sudo
  $sudo apt-get -qq update
  DEBIAN_FRONTEND=noninteractive $sudo apt-get -qq -o DPkg::Lock::Timeout=600 install -y \
    --no-install-recommends "$2" >/dev/null
}

architecture() { # PROGRAM: what it was built for, from its ELF header; Debian and OCI use the same names
  case $(od -An -tu2 -j18 -N2 "$1" | tr -d ' ') in
    62) echo amd64 ;;
    183) echo arm64 ;;
    *) echo "$1 is built neither for amd64 nor for arm64" >&2; return 1 ;;
  esac
}

libraries() { # PROGRAM...: the files that they load, the loader among them, as paths within SYSROOT
  local program
  for program in "$@"; do
    if [ -z "$SYSROOT" ]; then ldd "$program"; else "$CROSS" run -E LD_TRACE_LOADED_OBJECTS=1 "$program"; fi
  done | awk '$2 == "=>" && $3 ~ /^\// { print $3 } $1 ~ /^\// && $2 ~ /^\(/ { print $1 }' | sort -u
}

query() { # ARGUMENT...: dpkg-query, on the system whose libraries the program uses
  dpkg-query --admindir="$SYSROOT/var/lib/dpkg" "$@"
}

owners() { # LIBRARY...: the packages that they are of, for those who look for known holes
  local names=("${@##*/}")
  query -S "${names[@]/#/*/}" | cut -d: -f1 | sort -u
}

lab_files() { # PREFIX: the experiments, and the driver of real processes where martlet-lab looks for it
  local folder=$1/share/martlet/lab
  mkdir -p "$folder"
  tar -C "$ROOT/Lab/Processes" --dereference --exclude=__pycache__ -c . | tar -C "$folder" -x
  cp -r "$ROOT/Lab/Experiments" "$folder/experiments"
}

copyright() { # what the law, and the works that are linked in, want to be said
  cat "$ROOT/Packaging/copyright"
  (cd "$BUILD/checkouts" && cat swift-nio/Sources/CNIOLLHTTP/LICENSE swift-log/NOTICE.txt swift-nio/NOTICE.txt)
}

# An arm64 program on another machine is packaged with the libraries of cross.sh, and answers through its emulator.
ARCHITECTURE=$(architecture "$MARTLET")
CROSS=$ROOT/Packaging/cross.sh
BUILD=$ROOT/.build SYSROOT='' STRIP=strip RUNNABLE=$MARTLET
if [ "$ARCHITECTURE" = arm64 ] && [ "$(uname -m)" != aarch64 ]; then
  BUILD=$ROOT/.build-arm64 SYSROOT=$("$CROSS" sysroot) STRIP=aarch64-linux-gnu-strip RUNNABLE=$WORK/emulated/martlet
  needs "$STRIP" binutils-aarch64-linux-gnu
  mkdir "$WORK/emulated"
  printf '#!/bin/bash\nexec %q run %q "$@"\n' "$CROSS" "$MARTLET" >"$RUNNABLE"
  printf '#!/bin/bash\nexec %q run %q "$@"\n' "$CROSS" "$TESTBED" >"$RUNNABLE-testbed"
  printf '#!/bin/bash\nexec %q run %q "$@"\n' "$CROSS" "$LAB" >"$RUNNABLE-lab"
  chmod 755 "$RUNNABLE"{,-testbed,-lab}
fi
VERSION=$("$RUNNABLE" --version | sed -n 's/^martlet Version: //p')
