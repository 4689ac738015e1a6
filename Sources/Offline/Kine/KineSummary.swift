// KineSummary.swift: what is known of a source before anything is made of it.
// Belongs here: the numbers and their words. Never here: finding them out.

internal import Etcd
internal import Machine

/// What `--dry-run` says.
package struct KineSummary {
    let product: String
    /// The tables' version; nil if the source has no tables.
    var schema: Int64?
    /// The last entry of the Raft log; nil if there is no log.
    var lastEntry: UInt64?
    var members: [DqliteMember] = []
    package let revision: Int64
    let compacted: Int64
    package let keyCount: Int
    let liveBytes: UInt64
    /// Whether damage within a value would have been found.
    var hasChecksums = true
    package let corruption: KineCorruption
    /// How long an import will take.
    let estimatedSeconds: UInt64

    /// A new store takes this many keys and bytes in a second, on a slow disk.
    private static let keysPerSecond: UInt64 = 20_000
    private static let bytesPerSecond: UInt64 = 50 << 20

    /// - Parameter startTime: when reading began: an import does that once more.
    init(
        _ product: String, _ content: any KineContent, _ corruption: KineCorruption,
        since startTime: UInt64
    ) {
        self.product = product
        self.corruption = corruption
        (revision, compacted) = (content.revision, content.compacted)
        (keyCount, liveBytes) = (content.keyCount, content.liveBytes)
        let readSeconds = (MonotonicClock.nanoseconds - startTime) / 1_000_000_000
        estimatedSeconds =
            1 + readSeconds + UInt64(keyCount) / Self.keysPerSecond + liveBytes
            / Self.bytesPerSecond
    }

    /// Whether k3s has such a source, and not a snap of Canonical's.
    package var isK3s: Bool { schema == 0 && lastEntry == nil }

    /// What is worth a word, though nothing is missing.
    package var notes: [String] {
        let note = "its files have no checksums: values corrupted on disk cannot be detected"
        return (hasChecksums ? [] : [note]) + corruption.notes
    }

    /// The text, one fact a line.
    package var lines: [String] {
        var lines = ["source: \(product)" + (schema.map { ", schema \($0)" } ?? "")]
        if !members.isEmpty {
            let addresses = members.map { JSONText.quoted($0.address) }.joined(separator: ", ")
            lines.append("nodes: \(members.count) (\(addresses))")
        }
        if let lastEntry { lines.append("last log entry: \(lastEntry)") }
        lines.append(
            revision == 0
                ? "revision: not in the source" : "revision: \(revision), compacted: \(compacted)")
        lines.append("keys: \(keyCount), with \(liveBytes) bytes")
        lines += notes.map { "note: \($0)" }
        lines += corruption.losses.map { "missing: \($0)" }
        lines.append("an import takes about \(estimatedSeconds) s")
        return lines
    }
}
