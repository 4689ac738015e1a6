#!/usr/bin/env bash
# python.sh: runs ruff on Python files, and mypy on those that are not tests. The files in exempt.txt are left out.
#   python.sh [FOLDER]      default: this repository
#   python.sh --install     only installs the two tools
# Belongs here: which files are checked, and installing the two tools. Never here: ruff's rules (ruff.toml).
set -euo pipefail
HERE=$(cd "$(dirname "$0")" && pwd)
ROOT=$(cd "$HERE/../.." && pwd)
VENV=$(realpath -m "${MARTLET_TOOLS:-$ROOT/.venv}")/venv-lint

# This has a lock of its own, because tools.sh holds its lock for minutes while the gate begins.
mkdir -p "${VENV%/*}"
exec 9>"$VENV.lock"
flock 9
if ! cmp -s "$HERE/requirements.txt" "$VENV/requirements.txt"; then
  python3 -m venv --clear "$VENV"
  "$VENV/bin/pip" install -q --disable-pip-version-check -r "$HERE/requirements.txt"
  cp "$HERE/requirements.txt" "$VENV"
fi
exec 9>&-
[ "${1:-}" != --install ] || exit 0

is_python() { # FILE: by its suffix, or by its first line
  local first
  [[ $1 != *.py && $1 != *.pyi ]] || return 0
  IFS= read -r -n 100 first <"$1" || true
  [[ $first == '#!'*python* ]]
}

cd "${1:-$ROOT}"
files=()
while IFS= read -r -d '' file; do
  if is_python "$file" && ! grep -qxF -- "$file" "$HERE/exempt.txt"; then files+=("$file"); fi
done < <(find . -type d \( -name '.?*' ! -name .ci -o -name '*.martlet' -o -name '*.lab' \) -prune -o -type f -printf '%P\0')
[ ${#files[@]} -gt 0 ] || exit 0

CACHE=$(mktemp -d)
trap 'rm -rf "$CACHE"' EXIT
status=0
"$VENV/bin/ruff" check --quiet --no-cache --config "$ROOT/ruff.toml" -- "${files[@]}" || status=1
declare -A checked
for file in "${files[@]}"; do
  [[ $file != Tests/* ]] || continue
  # One call per package or script, because scripts in different folders may have the same module name.
  [ ! -f "${file%/*}/__init__.py" ] || file=${file%/*}
  [ -z "${checked[$file]:-}" ] || continue
  checked[$file]=1
  "$VENV/bin/mypy" --strict --follow-imports=silent --no-error-summary --cache-dir="$CACHE" -- "$file" || status=1
done
exit $status
