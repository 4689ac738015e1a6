# copy.sh: is sourced; copies the working tree, without ignored files, to $WORK/martlet and enters it.
# Belongs here: the copy, and its removal on exit. Never here: what is tested on it.
WORK=$(mktemp -d)
trap 'rm -rf "$WORK"' EXIT
mkdir "$WORK/martlet"
cd "$(dirname "${BASH_SOURCE[0]}")/../.."
git ls-files -z --cached --others --exclude-standard | tar -c --null --ignore-failed-read -T - | tar -x -C "$WORK/martlet"
cd "$WORK/martlet"
