// KeepAliveLoad.swift: counts the keepalives of one connection, over all its streams.
// Belongs here: the counts and their limits. Never here: submitting a keepalive (LeaseService.swift).
// Why: with limits per stream only, a connection with many streams would delay and end those of other clients.

internal import Calls

/// Confined to the connection's event loop.
final class KeepAliveLoad {
    /// Keepalives that wait for the replica, and those that wait to be submitted.
    var submitted = 0
    var postponed = 0
    private let released: () -> Void

    private static let submittedMax = 2000
    /// A submitted keepalive takes a hundred times the memory of a postponed one.
    private static let submittedWhileShortMax = 64
    /// A connection with more postponed keepalives is the first to be refused.
    private static let modestPostponedMax = 1 << 16

    init(released: @escaping () -> Void = {}) { self.released = released }

    deinit { released() }

    func maySubmit(with memory: MemoryAccount) -> Bool {
        guard submitted >= Self.submittedWhileShortMax else { return memory.admits(response: 0) }
        return submitted < Self.submittedMax && !memory.isShort
    }

    func mayPostpone(with memory: MemoryAccount) -> Bool {
        postponed < Self.modestPostponedMax
            ? memory.admits(request: 0, isModest: true) : !memory.isShort
    }
}

/// The loads of an event loop's connections; each lives as long as a stream refers to it.
final class KeepAliveLoads {
    private struct Entry {
        /// Keeps the entry's key from being reused.
        let connection: ConnectionLoad
        weak var load: KeepAliveLoad?
    }

    /// Never iterated.
    private var entries: [ObjectIdentifier: Entry] = [:]

    func load(of connection: ConnectionLoad?) -> KeepAliveLoad {
        guard let connection else { return KeepAliveLoad() }
        let key = ObjectIdentifier(connection)
        if let load = entries[key]?.load { return load }
        let load = KeepAliveLoad { [weak self] in self?.entries[key] = nil }
        entries[key] = Entry(connection: connection, load: load)
        return load
    }
}
