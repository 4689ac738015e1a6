// DeferredEntryReads.swift: postponed reads of log entries that lagging members need.
// Belongs here: which member is served next. Never here: reading the entries (Replica+Effects.swift).
// Why: reading from disk delays heartbeats, so each call of `beginTurn` allows only one more read.

internal import Raft

/// Pending log reads for lagging members, at most one per member.
struct DeferredEntryReads {
    /// Requests that wait for a later turn, or for their entries to reach the disk.
    private var requests: [EntriesRequest] = []
    /// The number of requests that were already waiting when this turn started.
    private var carriedOverCount = 0
    /// Whether this turn has done its one read, so that other requests must wait.
    private(set) var hasLoaded = false

    var isEmpty: Bool { requests.isEmpty }

    mutating func wait(_ request: EntriesRequest) { requests.append(request) }

    mutating func noteLoaded() { hasLoaded = true }

    mutating func beginTurn() {
        hasLoaded = false
        carriedOverCount = requests.count
    }

    /// Takes the next request carried over from an earlier turn; nil once this turn has done its read.
    mutating func takeNext() -> EntriesRequest? {
        guard !hasLoaded, carriedOverCount > 0 else { return nil }
        carriedOverCount -= 1
        return requests.removeFirst()
    }
}
