// EncryptedArchive.swift: an archive whose files are encrypted and authenticated, and its recovery records.
// Belongs here: encrypting each file under its path, finding former keys. Never here: the format (AgeHeader.swift).

package import Etcd
internal import Offline
internal import Storage

/// What a cluster needs to be itself again, besides its data; one encrypted file for each timeline.
package struct RecoveryRecord: FieldMessage {
    static let folder = "recovery/"

    package var timeline: UInt64 = 0
    /// Every recovery key that the cluster has had, as in a file of age identities.
    package var keys = ""
    /// The settings, with the backup flags of the writer among them.
    package var config = ConfigRecord.empty
    /// Empty unless the cluster manages its CA.
    package var ca = CARecord.empty
    package var caKeys = ""
    /// The flags that a joining host inherits, each as FLAG=VALUE.
    package var flags: [String] = []
    package var peerURLs: [String] = []

    package static var empty: Self { Self() }

    package static func path(of timeline: UInt64) -> String { folder + timeline.idText }

    package mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure)
    {
        try fields.field(1, &timeline)
        try fields.field(2, &keys)
        try fields.field(3, &config)
        try fields.field(4, &ca)
        try fields.field(5, &caKeys)
        try fields.field(6, &flags)
        try fields.field(7, &peerURLs)
    }
}

/// Wraps the store of an archive; confined to one thread.
package final class EncryptedArchive: ArchiveStore {
    /// The first one encrypts.
    package private(set) var keys: [RecoveryKey]
    private let store: any ArchiveStore
    /// The keys for which the recovery records have been searched.
    private var sought: [String] = []

    /// - Parameter keys: not empty if anything is to be written.
    package init(_ store: any ArchiveStore, keys: [RecoveryKey]) {
        self.store = store
        self.keys = keys
    }

    package var location: String { store.location }

    package func list(_ folder: String, after: String, before: String?) throws(ArchiveError)
        -> [String]
    {
        let names = try store.list(folder, after: after, before: before)
        // The record of a clock jump is all in its name, so nothing else would authenticate it.
        guard folder.hasSuffix(ClockJump.folder) else { return names }
        return try names.map { (name) throws(ArchiveError) -> [String] in
            guard ClockJump(name: name) != nil else { return [name] }
            return try ifIntact { () throws(ArchiveError) in try read(folder + name) }.map { _ in
                name
            }
        }.flatMap { $0 }
    }

    package func read(_ path: String) throws(ArchiveError) -> [UInt8] {
        let file = try store.read(path)
        while true {
            do throws(AgeError) {
                return try AgeStream.decrypt(file, as: path, with: keys)
            } catch .unknownKey(let recipient)
                where !sought.contains(recipient) && !path.hasPrefix(RecoveryRecord.folder)
            {
                _ = try recoveryRecords()
                sought = sought.suffix(64) + [recipient]
            } catch {
                if case .unknownKey = error {
                    throw .otherKey(file: location + path, reason: "\(error)")
                }
                throw .corrupt(file: location + path, reason: "\(error)")
            }
        }
    }

    /// The result of reading a file; none if it is missing, or cannot be decrypted.
    private func ifIntact<Value>(_ read: () throws(ArchiveError) -> Value) throws(ArchiveError)
        -> [Value]
    {
        do throws(ArchiveError) {
            return [try read()]
        } catch {
            guard error.isFileError else { throw error }
            return []
        }
    }

    package func write(_ path: String, _ bytes: [UInt8]) throws(ArchiveError) {
        try store.write(path, AgeStream.encrypt(bytes, as: path, with: keys[0]))
    }

    package func prefetch(_ files: [UpcomingFile]) { store.prefetch(files) }

    package func names(from name: String, in folder: String) throws(ArchiveError) -> [String] {
        try store.names(from: name, in: folder)
    }

    package func createFolder(_ path: String) throws(ArchiveError) { try store.createFolder(path) }

    package func remove(_ path: String) throws(ArchiveError) { try store.remove(path) }

    // MARK: recovery records

    /// The timelines that have a recovery record, whatever its key.
    package func recordedTimelines() throws(ArchiveError) -> [UInt64] {
        try store.list(RecoveryRecord.folder, after: "", before: nil).compactMap { name in
            UInt64(name, radix: 16).flatMap { $0.idText == name ? $0 : nil }
        }
    }

    /// Reads the record of a timeline, and adds the former keys in it to `keys`.
    package func recoveryRecord(of timeline: UInt64) throws(ArchiveError) -> RecoveryRecord {
        let record: RecoveryRecord = try ArchiveFile.read(
            RecoveryRecord.path(of: timeline), from: self)
        if case .success(let former) = Result(catching: {
            try RecoveryKey.all(in: record.keys, from: "")
        }) {
            keys = keys.adding(former)
        }
        return record
    }

    /// The records that can be decrypted.
    package func recoveryRecords() throws(ArchiveError) -> [RecoveryRecord] {
        try recordedTimelines().map { (timeline) throws(ArchiveError) in
            try ifIntact { () throws(ArchiveError) in try recoveryRecord(of: timeline) }
        }.flatMap { $0 }
    }

    /// Writes a record with all known keys, unless `stored`, from `recoveryRecords`, has it already.
    package func write(_ record: RecoveryRecord, unlessAmong stored: [RecoveryRecord])
        throws(ArchiveError)
    {
        var record = record
        record.keys = keys.text
        guard !stored.contains(record) else { return }
        try createFolder("")
        try createFolder(RecoveryRecord.folder)
        let path = RecoveryRecord.path(of: record.timeline)
        try write(path, ArchiveFile.seal(record.encoded(), as: path))
    }

    /// Leaves a notice for each cluster that `record` replaces, under that cluster's key, which may be a retired one.
    package func announce(_ record: RecoveryRecord, among stored: [RecoveryRecord])
        throws(ArchiveError)
    {
        let replaced = stored.filter { record.config.replaces.contains($0.timeline.idText) }
        guard !replaced.isEmpty else { return }
        let names = try store.list(RecoveryRecord.folder, after: "", before: nil)
        for old in replaced {
            let name = Self.notice(from: record.timeline, to: old.timeline)
            guard !names.contains(name),
                case .success(let keys) = Result(catching: {
                    try RecoveryKey.all(in: old.keys, from: "")
                })
            else { continue }
            try EncryptedArchive(store, keys: keys).write(RecoveryRecord.folder + name, [])
        }
    }

    /// The timeline of a cluster that has replaced the one with `timeline`.
    package func successor(of timeline: UInt64) throws(ArchiveError) -> UInt64? {
        for name in try store.list(RecoveryRecord.folder, after: "", before: nil) {
            guard let id = UInt64(name.prefix { $0 != "." }, radix: 16),
                name == Self.notice(from: id, to: timeline)
            else { continue }
            let intact = try ifIntact { () throws(ArchiveError) in
                try read(RecoveryRecord.folder + name)
            }
            if !intact.isEmpty { return id }
        }
        return nil
    }

    private static func notice(from successor: UInt64, to replaced: UInt64) -> String {
        "\(successor.idText).replaces.\(replaced.idText)"
    }
}
