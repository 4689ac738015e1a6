// DeferredEntryReads.swift: postponed reads of log entries that lagging members need.
// Belongs here: which member is served next. Never here: reading the entries (Replica+Effects.swift).
// Why: a turn does at most one read, because reads delay heartbeats.

internal import Raft

/// Reads for members that lag, one request a member at most.
struct DeferredEntryReads {
    /// Those that wait, for their turn or for the log's disk.
    private var requests: [EntriesRequest] = []
    /// How many of them waited before this turn.
    private var carriedOverCount = 0
    /// Whether something was read in this turn: then all others wait for the next.
    private(set) var hasLoaded = false

    var isEmpty: Bool { requests.isEmpty }

    /// Lets a request wait.
    mutating func wait(_ request: EntriesRequest) { requests.append(request) }

    /// Something was read.
    mutating func noteLoaded() { hasLoaded = true }

    /// A turn begins.
    mutating func beginTurn() { (hasLoaded, carriedOverCount) = (false, requests.count) }

    /// Takes the next request that waited before this turn; nil once something was read.
    mutating func takeNext() -> EntriesRequest? {
        guard !hasLoaded, carriedOverCount > 0 else { return nil }
        carriedOverCount -= 1
        return requests.removeFirst()
    }
}
