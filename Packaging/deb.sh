#!/usr/bin/env bash
# deb.sh: makes Debian packages of a built server: martlet, its debug symbols, and martlet-etcd; `make deb`.
#   deb.sh [MARTLET [FOLDER]]      default: .build/release/martlet, .build/packages
# Belongs here: what lies beside debian/ while that is at work. Never here: what is in the packages (debian/).
set -euo pipefail
. "$(dirname "$0")/common.sh"
needs dh debhelper

mkdir "$WORK/martlet"
cp -r "$ROOT/Packaging/debian" "$ROOT/Deploy" "$WORK/martlet"
(cd "$ROOT" && xargs -a Packaging/debian/martlet.docs cp --parents -t "$WORK/martlet")
cp "$MARTLET" "$WORK/martlet/martlet"
cp "$TESTBED" "$LAB" "$ROOT/Testbed/Examples/watcher.py" "$WORK/martlet"
lab_files "$WORK/martlet"
tar -C "$ROOT/Testbed" --exclude=__pycache__ -c pytest | tar -C "$WORK/martlet" -x
"$ROOT/Packaging/manual.py" "$RUNNABLE" "$WORK/martlet"
cd "$WORK/martlet"
copyright >debian/copyright
cat >debian/changelog <<END
martlet ($VERSION) unstable; urgency=medium

  * Built from the project's repository.

 -- $(sed -n 's/^Maintainer: //p' debian/control)  $(date -R -u -d "@$SOURCE_DATE_EPOCH")
END
DEB_RULES_REQUIRES_ROOT=no SYSROOT=$SYSROOT dpkg-architecture -a "$ARCHITECTURE" -c debian/rules binary \
  >"$WORK/log" 2>&1 || { cat "$WORK/log" >&2; exit 1; }
rm -f "$PACKAGES"/martlet*.deb
mv "$WORK"/*.deb "$PACKAGES"
ls "$PACKAGES"/*"_${VERSION}_"*.deb
