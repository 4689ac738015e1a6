#!/bin/sh
# Runs each fuzzer that `make fuzz` has built: run.sh [seconds each]. New inputs are kept outside the tree; an
# input that breaks something is written to the current directory as crash-*.
set -eu
cd "$(dirname "$0")"
found=$(mktemp -d)
trap 'rm -rf "$found"' EXIT
for FUZZER in $(ls Corpus); do
  export FUZZER
  mkdir "$found/$FUZZER"
  echo "fuzz: $FUZZER for ${1:-60} s"
  # A whole member for each input wears the allocator out, by 1 MB each: there a process makes way for the next.
  case $FUZZER in FuzzAccess) mode=-fork=1 ;; *) mode=-fork=0 ;; esac
  ../.build-fuzz/release/fuzz -max_total_time="${1:-60}" -max_len=4096 -timeout=10 \
    -rss_limit_mb=2048 "$mode" "$found/$FUZZER" "Corpus/$FUZZER" >"$found/log" 2>&1 ||
    { tail -n 40 "$found/log"; exit 1; }
  tail -n 1 "$found/log"
done
