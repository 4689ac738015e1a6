// ModelPlace.swift: the backup directory of the model, in memory; it can be unmounted, and fill up.
// Belongs here: files, and when each was written. Never here: what is expected of them (OperatorModel+Oracle.swift).

@testable import Backup
@testable import Member

/// The true time of a model, in milliseconds since its start.
final class ModelTime: @unchecked Sendable {
    // @unchecked Sendable: a model runs on one thread.
    static let startSecond: Int64 = 1_800_000_000

    var milliseconds: Int64 = 500

    var second: Int64 { Self.startSecond + milliseconds / 1000 }
}

/// A mount point.
final class ModelPlace: ArchiveStore {
    /// One file system; its dictionaries are only ever iterated in sorted order.
    final class Volume: ArchiveStore {
        let location = "place/"
        var capacity = Int.max
        private(set) var usedBytes = 0
        /// The ages in seconds at which log files were removed.
        var removedAges: [Int64] = []
        private let time: ModelTime
        private var folders: [String: [String: (bytes: [UInt8], second: Int64)]] = [:]

        init(_ time: ModelTime) { self.time = time }

        private static func split(_ path: String) -> (folder: String, name: String) {
            let start = path.lastIndex(of: "/").map(path.index(after:)) ?? path.startIndex
            return (String(path[..<start]), String(path[start...]))
        }

        func list(_ folder: String, after: String, before: String?) -> [String] {
            let names =
                folder.isEmpty
                ? Array(Set(folders.keys.map { String($0.prefix { $0 != "/" }) }))
                : Array(folders[folder, default: [:]].keys)
            return names.filter { name in name > after && before.map { name < $0 } ?? true }
                .sorted()
        }

        func read(_ path: String) throws(ArchiveError) -> [UInt8] {
            let (folder, name) = Self.split(path)
            guard let file = folders[folder]?[name] else { throw .missing(file: path) }
            return file.bytes
        }

        /// The paths of the files that are not in the age format.
        var plainFiles: [String] {
            folders.flatMap { folder, files in
                files.filter { !$0.value.bytes.starts(with: AgeHeader.magic) }.map {
                    folder + $0.key
                }
            }.sorted()
        }

        func createFolder(_ path: String) { folders[path] = folders[path] ?? [:] }

        func write(_ path: String, _ bytes: [UInt8]) throws(ArchiveError) {
            let (folder, name) = Self.split(path)
            guard let files = folders[folder] else { throw .missing(file: folder) }
            guard usedBytes + bytes.count <= capacity else { throw .full("the place is full") }
            usedBytes += bytes.count - (files[name]?.bytes.count ?? 0)
            folders[folder]?[name] = (bytes, time.second)
        }

        func remove(_ path: String) {
            let (folder, name) = Self.split(path)
            if name.isEmpty, folders[folder]?.isEmpty == true { folders[folder] = nil }
            guard let file = folders[folder]?.removeValue(forKey: name) else { return }
            usedBytes -= file.bytes.count
            if name.hasSuffix(".log") { removedAges.append(time.second - file.second) }
        }
    }

    let location = "place/"
    /// What a restore reads.
    let volume: Volume
    /// The directory beneath the mount point, while it is unmounted.
    var underlying: Volume?

    /// None for a plain archive.
    var keys: [RecoveryKey] = []

    init(_ time: ModelTime) { volume = Volume(time) }

    /// The mount point or a volume, as a member or a command uses it.
    func opened(_ store: any ArchiveStore) -> any ArchiveStore {
        keys.isEmpty ? store : EncryptedArchive(store, keys: keys)
    }

    private var current: Volume { underlying ?? volume }

    func list(_ folder: String, after: String, before: String?) -> [String] {
        current.list(folder, after: after, before: before)
    }

    func read(_ path: String) throws(ArchiveError) -> [UInt8] { try current.read(path) }
    func createFolder(_ path: String) { current.createFolder(path) }
    func write(_ path: String, _ bytes: [UInt8]) throws(ArchiveError) {
        try current.write(path, bytes)
    }
    func remove(_ path: String) { current.remove(path) }
}
