#!/usr/bin/env bash
# tarball.sh: packs the server with all libraries that it needs, the C library too, for any Linux; `make tarball`.
#   tarball.sh [MARTLET [FOLDER]]      default: .build/release/martlet, .build/packages
# Belongs here: what is in the archive. Never here: what else packages share (common.sh).
set -euo pipefail
. "$(dirname "$0")/common.sh"

name=martlet-$VERSION-linux-$ARCHITECTURE
place=$WORK/$name
mkdir -p "$place/lib"
mapfile -t files < <(libraries "$MARTLET" "$TESTBED" "$LAB")
for file in "${files[@]}"; do
  case $file in
    # The process has the name of the file that it is started from.
    */ld-linux*) cp -L "$SYSROOT$file" "$place/lib/martlet" ;;
    *) cp -L "$SYSROOT$file" "$place/lib" ;;
  esac
done
"$STRIP" -o "$place/lib/program" "$MARTLET"
cat >"$place/martlet" <<'END'
#!/bin/sh
# Starts Martlet with the libraries beside it, whatever the system has.
lib=$(dirname "$(readlink -f "$0")")/lib
exec "$lib/martlet" --argv0 "$0" --library-path "$lib" "$lib/program" "$@"
END
for tool in testbed lab; do
  "$STRIP" -o "$place/lib/$tool" "${MARTLET%/*}/martlet-$tool"
  sed "s|lib/program|lib/$tool|" "$place/martlet" >"$place/martlet-$tool"
done
chmod 755 "$place"/martlet{,-testbed,-lab}
lab_files "$place"
cp "$ROOT/Testbed/Examples/watcher.py" "$place"
tar -C "$ROOT/Testbed" --exclude=__pycache__ -c pytest | tar -C "$place" -x
cp "$ROOT/Deploy/kubectl-martlet" "$ROOT/CHANGELOG.md" "$place"
"$ROOT/Packaging/manual.py" "$RUNNABLE" "$place"
copyright >"$place/copyright"
query -W $(owners "${files[@]}") >"$place/lib/packages.txt"
tar -C "$WORK" --sort=name --owner=0 --group=0 --numeric-owner --mtime="@$SOURCE_DATE_EPOCH" -cf - "$name" |
  gzip -9n >"$PACKAGES/$name.tar.gz"
ls -l "$PACKAGES/$name.tar.gz"
