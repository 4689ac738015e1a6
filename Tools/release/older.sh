#!/usr/bin/env bash
# older.sh COMMIT FOLDER: builds an older release with its own Makefile, and keeps its binary and image in FOLDER.
#   older.sh COMMIT FOLDER [TARGET]     TARGET is build (the default) or image
# Belongs here: that build, once. Never here: which releases are needed (parts.py).
set -euo pipefail
commit=$1 folder=$2 target=${3:-build}
[ ! -x "$folder/martlet" ] || exit 0
if [ ! -e "$folder/source/.complete" ]; then
  mkdir -p "$folder/source"
  git archive "$commit" | tar -x -C "$folder/source"
  touch "$folder/source/.complete"
fi
make -C "$folder/source" "$target"
[ "$target" != image ] || cp "$folder"/source/.build/packages/martlet-*-image-*.tar "$folder/image.tar"
mv "$folder/source/.build/release/martlet" "$folder/martlet"
rm -rf "$folder/source"
