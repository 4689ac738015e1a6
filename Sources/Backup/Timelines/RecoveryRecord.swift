// RecoveryRecord.swift: the file in which a cluster describes its timeline, beside its backups.
// Belongs here: its fields, reading and writing it, and the notices to replaced clusters. Never here: what follows
// from the records (Ancestry.swift), when they are written (RecoveryThread.swift).

package import Etcd
internal import Offline

/// What a cluster needs to be itself again, besides its data; one file for each timeline.
package struct RecoveryRecord: FieldMessage {
    static let folder = "recovery/"

    package var timeline: UInt64 = 0
    /// The timeline that this one was restored from, and at which revision; 0 for none, and in records of 0.11.0.
    package var parent: UInt64 = 0
    package var parentRevision: Int64 = 0
    /// When an operator last chose this timeline with `martlet backup now`; 0 for never.
    package var confirmedSecond: Int64 = 0
    /// The settings, with the backup flags of the writer among them.
    package var config = ConfigRecord.empty
    /// The backup settings without any flags; empty in records of 0.11.0.
    package var settings = SettingsCopy.empty

    // Only an encrypted record has the remaining fields.
    /// Every recovery key that the cluster has had, as in a file of age identities.
    package var keys = ""
    /// Empty unless the cluster manages its CA.
    package var ca = CARecord.empty
    package var caKeys = ""
    /// The flags that a joining host inherits, each as FLAG=VALUE.
    package var flags: [String] = []
    /// The names of all flags that the writer was given; empty in records of 0.11.0.
    package var flagNames: [String] = []
    package var peerURLs: [String] = []

    package static var empty: Self { Self() }

    /// The fields that 0.11.0 writes too, which suffice for a restore.
    fileprivate var essentials: RecoveryRecord {
        RecoveryRecord(
            timeline: timeline, config: config, keys: keys, ca: ca, caKeys: caKeys, flags: flags,
            peerURLs: peerURLs)
    }

    static func path(of timeline: UInt64) -> String { folder + timeline.idText }

    package mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure)
    {
        try fields.field(1, &timeline)
        try fields.field(2, &keys)
        try fields.field(3, &config)
        try fields.field(4, &ca)
        try fields.field(5, &caKeys)
        try fields.field(6, &flags)
        try fields.field(7, &peerURLs)
        try fields.field(8, &parent)
        try fields.field(9, &parentRevision)
        try fields.field(10, &confirmedSecond)
        try fields.field(11, &settings)
        try fields.field(12, &flagNames)
    }
}

/// An operator's declaration that one cluster has taken the place of another.
struct Replacement: Equatable {
    let successor: UInt64
    let replaced: UInt64

    /// The name of the empty file that tells the replaced cluster, which may lack the key of its successor's record.
    var noticeName: String { "\(successor.idText).replaces.\(replaced.idText)" }
}

/// The contents of a store's folder of recovery records.
package struct RecoveryFolder {
    private let store: any ArchiveStore
    private let names: [String]
    /// The records that can be read.
    package private(set) var records: [RecoveryRecord] = []

    /// Reads the records, and gives an encrypted store the former keys in them.
    package init(_ store: any ArchiveStore) throws(ArchiveError) {
        self.store = store
        names = try store.list(RecoveryRecord.folder, after: "", before: nil)
        var unread = timelines
        // A later record has the key of an earlier one, whichever name comes first.
        while !unread.isEmpty {
            let count = unread.count
            for timeline in unread {
                guard let record = try ifIntact({ () throws(ArchiveError) in try read(timeline) })
                else { continue }
                records.append(record)
                unread.removeAll { $0 == timeline }
            }
            if unread.count == count { break }
        }
    }

    /// A folder that may only be written.
    package init(unlisted store: any ArchiveStore) {
        self.store = store
        names = []
    }

    /// The timelines that have a record, whatever its key.
    package var timelines: [UInt64] {
        names.compactMap { name in UInt64(name, radix: 16).flatMap { $0.idText == name ? $0 : nil }
        }
    }

    /// Reads the record of a timeline; the error says why `records` lacks it.
    package func read(_ timeline: UInt64) throws(ArchiveError) -> RecoveryRecord {
        let record: RecoveryRecord = try ArchiveFile.read(
            RecoveryRecord.path(of: timeline), from: store)
        (store as? EncryptedArchive)?.add(keys: Self.keys(in: record))
        return record
    }

    /// The replacements that the records declare, and those that an authentic notice tells of.
    func replacements() throws(ArchiveError) -> [Replacement] {
        var found = records.flatMap { record in
            record.config.replaces.compactMap { UInt64($0, radix: 16) }.map {
                Replacement(successor: record.timeline, replaced: $0)
            }
        }
        for name in names {
            let ids = name.split(separator: ".replaces.").compactMap { UInt64($0, radix: 16) }
            guard ids.count == 2,
                case let notice = Replacement(successor: ids[0], replaced: ids[1]),
                !found.contains(notice),
                try ifIntact({ () throws(ArchiveError) in
                    try store.read(RecoveryRecord.folder + name)
                }) != nil
            else { continue }
            found.append(notice)
        }
        return found
    }

    /// Writes a record unless the folder has it; an encrypted one gets all known keys, and its notices.
    package func write(_ record: RecoveryRecord) throws(ArchiveError) {
        var record = record
        let encrypted = store as? EncryptedArchive
        record.keys = encrypted?.keys.text ?? ""
        if !records.contains(record) {
            try store.createFolder("")
            try store.createFolder(RecoveryRecord.folder)
            let path = RecoveryRecord.path(of: record.timeline)
            do throws(ArchiveError) {
                try store.write(path, ArchiveFile.seal(record.encoded(), as: path))
            } catch .unavailable
                where records.map(\.essentials).contains(record.essentials)
            {
                // A write-once bucket keeps its first record.
            }
        }
        for old in records where record.config.replaces.contains(old.timeline.idText) {
            let name = Replacement(successor: record.timeline, replaced: old.timeline).noticeName
            guard !names.contains(name), let key = Self.keys(in: old).first else { continue }
            try encrypted?.write(RecoveryRecord.folder + name, [], with: key)
        }
    }

    private static func keys(in record: RecoveryRecord) -> [RecoveryKey] {
        do throws(CommandError) {
            return try RecoveryKey.all(in: record.keys, from: "")
        } catch {
            return []
        }
    }
}
