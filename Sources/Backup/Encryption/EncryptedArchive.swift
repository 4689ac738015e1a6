// EncryptedArchive.swift: an archive whose files are encrypted and authenticated.
// Belongs here: encrypting each file under its path, finding former keys. Never here: the format (AgeHeader.swift).

internal import Etcd
internal import Offline
internal import Storage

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
            let bytes = try ifIntact { () throws(ArchiveError) in try read(folder + name) }
            return bytes == nil ? [] : [name]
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
                _ = try RecoveryFolder(self)
                sought = sought.suffix(64) + [recipient]
            } catch {
                if case .unknownKey = error {
                    throw .otherKey(file: location + path, reason: "\(error)")
                }
                throw .corrupt(file: location + path, reason: "\(error)")
            }
        }
    }

    package func write(_ path: String, _ bytes: [UInt8]) throws(ArchiveError) {
        try write(path, bytes, with: keys[0])
    }

    func write(_ path: String, _ bytes: [UInt8], with key: RecoveryKey) throws(ArchiveError) {
        try store.write(path, AgeStream.encrypt(bytes, as: path, with: key))
    }

    func add(keys former: [RecoveryKey]) { keys = keys.adding(former) }

    package func prefetch(_ files: [UpcomingFile]) { store.prefetch(files) }

    package func names(from name: String, in folder: String) throws(ArchiveError) -> [String] {
        try store.names(from: name, in: folder)
    }

    package func createFolder(_ path: String) throws(ArchiveError) { try store.createFolder(path) }

    package func remove(_ path: String) throws(ArchiveError) { try store.remove(path) }
}
