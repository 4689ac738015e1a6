// BackupName.swift: backup file names, which encode the cluster and the creation time.
// Belongs here: formatting and parsing a name. Never here: file access.
//
//   martlet-cdf818194e3a8c32-20260102T030405Z-1234-5f3a9c01b2d4e6f7.db    cluster, UTC time, revision, incarnation
//
// An encrypted backup's name ends with ".db.age".

internal import Etcd
internal import Formatting
internal import Machine

package struct BackupName: Equatable, Comparable {
    let clusterID: UInt64
    /// The creation time, such as "20260102T030405Z", which sorts chronologically.
    let time: String
    package internal(set) var revision: Int64
    /// Distinguishes clusters that were bootstrapped with the same flags (`MetaTable.Name.incarnation`); 0 if it is not
    /// assigned yet, in which case the name ends with the revision.
    package let incarnation: UInt64
    package let isEncrypted: Bool

    private static let prefix = "martlet-"
    private static let timeLength = 16

    init(
        clusterID: UInt64, at timestamp: WallTime, revision: Int64, incarnation: UInt64 = 0,
        isEncrypted: Bool = false
    ) {
        self.isEncrypted = isEncrypted
        self.clusterID = clusterID
        self.revision = revision
        self.incarnation = incarnation
        time = timestamp.compact
    }

    /// Parses a file name; nil if the file is not a backup.
    package init?(_ text: String) {
        guard text.hasPrefix(Self.prefix) else { return nil }
        isEncrypted = text.hasSuffix(".age")
        let parts = text.dropFirst(Self.prefix.count).prefix { $0 != "." }
            .split(separator: "-", omittingEmptySubsequences: false)
        guard parts.count == 3 || parts.count == 4, let cluster = UInt64(parts[0], radix: 16),
            let revision = Int64(parts[2]), revision >= 0, parts[1].count == Self.timeLength,
            parts[1].last == "Z"
        else { return nil }
        let incarnationText: Substring = parts.count == 4 ? parts[3] : "0"
        guard let incarnation = UInt64(incarnationText, radix: 16) else { return nil }
        clusterID = cluster
        time = String(parts[1])
        self.revision = revision
        self.incarnation = incarnation
        // The name must round-trip, because old backups are removed by `text`.
        guard self.text == text else { return nil }
    }

    package var text: String {
        let incarnationText = incarnation == 0 ? "" : "-\(incarnation.idText)"
        let suffix = isEncrypted ? ".db.age" : ".db"
        return "\(Self.prefix)\(clusterID.idText)-\(time)-\(revision)\(incarnationText)\(suffix)"
    }

    /// Whether this backup and `newer` come from the same incarnation of the same cluster.
    ///
    /// A name without an incarnation is foreign if its revision is above that of `newer`, which then lacks its data.
    package func isOfSameCluster(as newer: BackupName) -> Bool {
        guard clusterID == newer.clusterID else { return false }
        return incarnation == 0 ? revision <= newer.revision : incarnation == newer.incarnation
    }

    package static func < (left: BackupName, right: BackupName) -> Bool {
        (left.time, left.revision) < (right.time, right.revision)
    }
}

extension BackupName {
    /// The creation time; nil if the name has no valid timestamp.
    package var millisecondsSince1970: Int64? {
        let digits = time.utf8.filter { $0 >= UInt8(ascii: "0") && $0 <= UInt8(ascii: "9") }
        guard digits.count == 14 else { return nil }
        func number(_ range: Range<Int>) -> Int64 {
            digits[range].reduce(0) { $0 * 10 + Int64($1 - UInt8(ascii: "0")) }
        }
        let days = UTCTime.daysSince1970(
            year: number(0..<4), month: number(4..<6), day: number(6..<8))
        let minutes: Int64 = (days * 24 + number(8..<10)) * 60 + number(10..<12)
        let seconds = minutes * 60 + number(12..<14)
        return seconds < 0 ? nil : seconds * 1000
    }
}
