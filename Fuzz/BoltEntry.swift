// BoltEntry.swift: any bytes as one of etcd's database files.
// Belongs here: handing an input over. Never here: expectations of single files (BoltTests).
// An input is the part of a file behind its meta pages: with them, whose checksum no mutation would keep,
// every input reaches the trees. The first two bytes choose the root. A trap or a walk without end is the
// finding; what is read in full is written by our own writer and read again.

@testable import Bolt
@testable import EtcdTestSupport

/// Reads one input.
func fuzzBolt(_ input: [UInt8]) {
    input.withUnsafeBufferPointer { BoltFuzz.read($0) }
}
