// KineSummary.swift: a description of a source, available before it is imported.
// Belongs here: the statistics and their formatting. Never here: collecting them.

internal import Formatting
internal import Machine

/// The report that `--dry-run` prints.
package struct KineSummary {
    let product: String
    /// The schema version; nil if the source has no tables.
    var schema: Int64?
    /// The last entry of the Raft log; nil if there is no log.
    var lastEntry: UInt64?
    var members: [DqliteMember] = []
    package let revision: Int64
    let compacted: Int64
    package let keyCount: Int
    let liveBytes: UInt64
    /// Whether the source has checksums that would reveal a corrupt value.
    var hasChecksums = true
    package let corruption: KineCorruption
    let estimatedSeconds: UInt64

    /// The assumed import rates, on a slow disk.
    private static let keysPerSecond: UInt64 = 20_000
    private static let bytesPerSecond: UInt64 = 50 << 20

    /// - Parameter startTime: when reading began; the estimate includes the time since, because an import reads again.
    init(
        product: String, content: any KineContent, corruption: KineCorruption,
        since startTime: UInt64
    ) {
        self.product = product
        self.corruption = corruption
        revision = content.revision
        compacted = content.compacted
        keyCount = content.keyCount
        liveBytes = content.liveBytes
        let readSeconds = (MonotonicClock.nanoseconds - startTime) / 1_000_000_000
        estimatedSeconds =
            1 + readSeconds + UInt64(keyCount) / Self.keysPerSecond + liveBytes
            / Self.bytesPerSecond
    }

    /// Whether the source appears to come from k3s rather than from MicroK8s or Canonical Kubernetes.
    package var isK3s: Bool { schema == 0 && lastEntry == nil }

    /// Warnings that do not imply data loss.
    package var notes: [String] {
        let note = "its files have no checksums: values corrupted on disk cannot be detected"
        return (hasChecksums ? [] : [note]) + corruption.notes
    }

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
