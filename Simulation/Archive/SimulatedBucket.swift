// SimulatedBucket.swift: a bucket in memory that has outages, and finishes some uploads late.
// Belongs here: objects and their faults. Never here: checking the archive (ArchiveChecker.swift).

@testable internal import Backup
@testable import Member

/// The archive of one world.
final class SimulatedBucket: ArchiveStore {
    let location = "bucket/"
    /// Whether requests may fail; false during the checker's reads and after the clients have stopped.
    var hasFaults = true
    private unowned(unsafe) let world: World
    private var random: RandomStream
    /// Objects by folder and name; listings are sorted to stay deterministic.
    private var folders: [String: [String: [UInt8]]] = [:]
    private var outageEnd = Moment.zero

    init(world: World, random: RandomStream) {
        self.world = world
        self.random = random
    }

    private func checkAvailable() throws(ArchiveError) {
        guard hasFaults else { return }
        if world.now >= outageEnd, random.chance(percent: 1) {
            outageEnd = world.now.after(microseconds: random.within(1...UInt64.seconds(3)))
        }
        if world.now < outageEnd { throw .unavailable("outage") }
    }

    private static func split(_ path: String) -> (folder: String, name: String) {
        let start = path.lastIndex(of: "/").map(path.index(after:)) ?? path.startIndex
        return (String(path[..<start]), String(path[start...]))
    }

    func list(_ folder: String, after: String, before: String?) throws(ArchiveError) -> [String] {
        try checkAvailable()
        let chains = folders.filter { !$0.value.isEmpty }.keys.map {
            String($0.prefix { $0 != "/" })
        }
        let names = folder.isEmpty ? Array(Set(chains)) : Array(folders[folder, default: [:]].keys)
        return names.filter { name in name > after && before.map { name < $0 } ?? true }.sorted()
    }

    func read(_ path: String) throws(ArchiveError) -> [UInt8] {
        try checkAvailable()
        let (folder, name) = Self.split(path)
        guard let bytes = folders[folder]?[name] else { throw .missing(file: path) }
        return bytes
    }

    func createFolder(_ path: String) {}

    func write(_ path: String, _ bytes: [UInt8]) throws(ArchiveError) {
        try checkAvailable()
        let (folder, name) = Self.split(path)
        guard hasFaults, random.chance(percent: 5) else {
            return folders[folder, default: [:]][name] = bytes
        }
        // The caller sees a timeout, but the object is still stored later.
        world.schedule(after: random.within(1...UInt64.milliseconds(500))) { [self] in
            folders[folder, default: [:]][name] = bytes
        }
        throw .unavailable("timeout")
    }

    func remove(_ path: String) throws(ArchiveError) {
        try checkAvailable()
        let (folder, name) = Self.split(path)
        folders[folder]?[name] = nil
    }
}
