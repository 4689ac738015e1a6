#!/usr/bin/env bash
# flags.sh: regenerates the flag table in Flags.md from `martlet help flags`.
#   Documentation/reference/flags.sh [MARTLET]     default: .build/release/martlet
# Belongs here: turning help text into a table. Never here: flag descriptions, which are in the
# flag table in Sources/Settings, which --help prints.
set -euo pipefail
HERE=$(cd "$(dirname "$0")" && pwd)
MARTLET=${1:-$HERE/../../.build/release/martlet}
PAGE=$HERE/Flags.md
TABLE=$(mktemp)
trap 'rm -f "$TABLE" "$PAGE.new"' EXIT

"$MARTLET" help flags | awk '
  # Adjacent flags with no description and the same reason share a row.
  function put() {
    if (names != "") printf "| %s | %s | %s |\n", names, shown, rest
    names = ""; reasons = ""
  }
  function emit() {
    if (flag == "") return
    standing = "implemented"; reason = ""
    if (match(help, / *No effect: /)) standing = "no effect"
    else if (match(help, / *Refused: /)) standing = "refused"
    if (standing != "implemented") {
      reason = substr(help, RSTART + RLENGTH)
      help = substr(help, 1, RSTART - 1)
    }
    older = ""
    if (match(help, / *Deprecated name: [^.]*\./)) {
      older = substr(help, RSTART, RLENGTH)
      help = substr(help, 1, RSTART - 1) substr(help, RSTART + RLENGTH)
      sub(/ *Deprecated name: /, "", older); sub(/\.$/, "", older)
      gsub(/, /, "`, `", older); older = " (`" older "`)"
    }
    if (help == "Accepted for compatibility with etcd.") help = ""
    gsub(/\|/, "\\|", help); gsub(/\|/, "\\|", standard)
    text = help; if (reason != "") text = (help == "" ? "" : help " ") "*" reason "*"
    shared = (help older == "" ? standing reason (standing == "refused" ? standard : "") : "")
    if (shared != "" && shared == reasons) { names = names ", `" flag "`"; shown = "" }
    else {
      put(); names = "`" flag "`" older; reasons = shared
      shown = (standard == "" ? "" : "`" standard "`"); rest = standing " | " text
    }
    flag = ""; help = ""
  }
  /^[A-Z].*:$/ { emit(); put(); printf "\n**%s**\n\n| flag | default | status | description |\n|---|---|---|---|\n", substr($0, 1, length($0) - 1); next }
  /^  --/ {
    emit(); flag = $1; standard = ""
    if (match($0, /\(default .*\)$/)) standard = substr($0, RSTART + 9, RLENGTH - 10)
    next
  }
  /^      / && flag != "" { sub(/^ +/, ""); help = help (help == "" ? "" : " ") $0 }
  END { emit(); put() }
' >"$TABLE"

awk -v table="$TABLE" '
  /<!-- flags: begin/ { print; while ((getline line < table) > 0) print line; print ""; skipping = 1 }
  /<!-- flags: end/ { skipping = 0 }
  !skipping
' "$PAGE" >"$PAGE.new"
mv "$PAGE.new" "$PAGE"
