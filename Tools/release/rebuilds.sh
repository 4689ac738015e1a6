#!/usr/bin/env bash
# rebuilds.sh: checks that `make test-module` leaves no stale code after a struct has grown; `make rebuilds`.
# The struct is stored in another one. Another file of its module, and a module that depends on it only indirectly, must
# both see the new size of that outer struct.
# Belongs here: that edit. Never here: the remedies (WHOLE_MODULES in the Makefile, and Package.swift).
set -euo pipefail
source "$(dirname "$0")/copy.sh"

echo 'package struct ProbeOuter { private var inner = ProbeInner() }' >Sources/Raft/ProbeOuter.swift
echo 'package func probeSize() -> Int { MemoryLayout<ProbeOuter>.size }' >Sources/Raft/ProbeSize.swift
rm -r Tests/LabTests/*
cat >Tests/LabTests/Probe.swift <<'END'
import Raft
import Testing
@Test func probe() { print("sizes:", probeSize(), MemoryLayout<ProbeOuter>.size) }
END

expect() { # FIELDS BYTES
  echo "struct ProbeInner { var $1 }" >Sources/Raft/ProbeInner.swift
  make test-module MODULE=Lab | tee "$WORK/log"
  grep -qx "sizes: $2 $2" "$WORK/log" || { echo "The build has stale code: both sizes must be $2." >&2; exit 1; }
}
expect 'first = 1' 8
expect 'first = 1, second = 2' 16
