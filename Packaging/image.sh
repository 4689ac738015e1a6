#!/usr/bin/env bash
# image.sh: makes a container image with the server, etcdctl, curl and a shell, without a container engine; `make image`.
#   image.sh [MARTLET [FOLDER]]      default: .build/release/martlet, .build/packages
# docker load, podman load and ctr images import take the file. MARTLET_IMAGE_DEBS may name a folder that already has
# the Debian packages that are otherwise downloaded.
# Belongs here: what is in the image, and how it starts. Never here: what else packages share (common.sh).
set -euo pipefail
. "$(dirname "$0")/common.sh"
needs curl curl
architecture=$ARCHITECTURE

root=$WORK/root
mkdir -p "$root"/{etc,tmp,usr/bin,usr/lib,usr/lib64,usr/share/doc/martlet,var/{tmp,lib/{martlet,dpkg/status.d}}} \
  "$WORK/debs"
for name in bin lib lib64; do ln -s "usr/$name" "$root/$name"; done
chmod 1777 "$root/tmp" "$root/var/tmp"
# It belongs to the user martlet and to the group root, so that either can use a new volume without capabilities.
chmod 775 "$root/var/lib/martlet"
printf '%s\n' root:x:0:0::/:/bin/sh martlet:x:65532:65532::/var/lib/martlet:/bin/sh >"$root/etc/passwd"
printf '%s\n' root:x:0: martlet:x:65532: >"$root/etc/group"
copyright >"$root/usr/share/doc/martlet/copyright"

# A shell and etcdctl, for hooks and for people.
[ -z "$SYSROOT" ] || MARTLET_IMAGE_DEBS=${SYSROOT%/*}/apt-arm64/archives
debs=${MARTLET_IMAGE_DEBS:-$WORK/debs}
[ -n "${MARTLET_IMAGE_DEBS:-}" ] ||
  (cd "$debs" && apt-get -qq download {busybox-static,etcd-client}:"$architecture" ca-certificates 2>/dev/null)
for deb in "$debs"/{busybox-static,etcd-client,ca-certificates}_*.deb; do
  dpkg-deb --fsys-tarfile "$deb" | tar -C "$root" -x --keep-directory-symlink --exclude=./usr/share
  dpkg-deb -f "$deb" >"$root/var/lib/dpkg/status.d/$(dpkg-deb -f "$deb" Package)"
done
for name in $(${SYSROOT:+"$CROSS" run} "$root/bin/busybox" --list); do
  [ -e "$root/bin/$name" ] || ln -s busybox "$root/bin/$name"
done

# The CAs come from the package, not from this machine, which may trust private ones. OpenSSL looks in /usr/lib/ssl.
dpkg-deb -x "$debs"/ca-certificates_*.deb "$WORK/ca"
mkdir -p "$root/etc/ssl/certs" "$root/usr/lib/ssl"
LC_ALL=C sed -s '$a\' "$WORK"/ca/usr/share/ca-certificates/mozilla/*.crt >"$root/etc/ssl/certs/ca-certificates.crt"
ln -s ../../../etc/ssl/certs/ca-certificates.crt "$root/usr/lib/ssl/cert.pem"
ln -s ../../../etc/ssl/certs "$root/usr/lib/ssl/certs"

# The chart's bootstrap job calls the API server with it. Busybox's wget does not verify certificates.
curl=$SYSROOT/usr/bin/curl
install "$curl" "$root/bin/curl"

"$STRIP" -o "$root/bin/martlet" "$MARTLET"
"$STRIP" -o "$root/bin/martlet-testbed" "$TESTBED"
"$STRIP" -o "$root/bin/martlet-lab" "$LAB"
# Without the driver of real processes, which needs Python.
install -D -m 644 -t "$root/usr/share/martlet/lab/experiments" "$ROOT"/Lab/Experiments/*
# The name by which kubeadm's manifests call it.
ln -s martlet "$root/bin/etcd"
mapfile -t files < <(libraries "$MARTLET" "$TESTBED" "$LAB" "$curl")
for file in "${files[@]}"; do install -D "$SYSROOT$file" "$root$file"; done
for package in curl $(owners "${files[@]}"); do query -s "$package" >"$root/var/lib/dpkg/status.d/$package"; done

target=$PACKAGES/martlet-$VERSION-image-$architecture.tar
# MARTLET_IMAGE_DEFAULTS repeats these, so that the server does not warn when a flag or a file overrides one.
defaults=(
  ETCD_DATA_DIR=/var/lib/martlet/default
  ETCD_ADVERTISE_CLIENT_URLS=http://localhost:2379
  ETCD_LISTEN_METRICS_URLS=http://127.0.0.1:2381
)
# It runs as root, as etcd's image does: kubeadm's manifest names no user, and only root can read its keys.
"$ROOT/Packaging/oci.py" "$root" "martlet:$VERSION" "$architecture" "$target" <<END
{
  "User": "0",
  "Entrypoint": ["martlet"],
  "WorkingDir": "/var/lib/martlet",
  "Volumes": {"/var/lib/martlet": {}},
  "ExposedPorts": {"2379/tcp": {}, "2380/tcp": {}},
  "Env": [
    "PATH=/bin",
    $(printf '"%s", ' "${defaults[@]}")
    "MARTLET_IMAGE_DEFAULTS=${defaults[*]}",
    "ETCDCTL_API=3"
  ],
  "Healthcheck": {
    "Test": ["CMD", "wget", "-q", "-O", "/dev/null", "http://127.0.0.1:2381/readyz"],
    "Interval": 10000000000,
    "StartPeriod": 60000000000
  }
}
END
ls -l "$target"
