// Watch.swift: one watch of a client, from its creation to its end.
// Belongs here: the revisions it has delivered. Never here: checking the client (WatchChecker.swift).

import Etcd
import SimulationShared

final class Watch {
    enum End: Equatable {
        case byClient
        case compacted
        /// The stream or the connection failed, for this reason.
        case failed(String)
    }

    let call: Call
    let id: Int64
    let bounds: KeyBounds
    let ignoresPuts: Bool
    let created = Moment.now
    /// The first revision that the watch covers.
    let start: Int64
    /// Whether the client chose that revision.
    let hasStartRevision: Bool
    /// The member's revision when the watch was created.
    let headerRevision: Int64
    /// The revision up to which the watch has delivered all events.
    var delivered: Int64
    private(set) var end: (cause: End, time: Moment)?

    init(_ request: WatchCreateRequest, id: Int64, revision: Int64, call: Call) {
        self.call = call
        self.id = id
        headerRevision = revision
        bounds = request.bounds
        ignoresPuts = request.ignoresPuts
        hasStartRevision = request.startRevision > 0
        start = hasStartRevision ? request.startRevision : revision + 1
        delivered = start - 1
    }

    /// Whether the watch ended without the client canceling it.
    var isBroken: Bool { end.map { $0.cause != .byClient } ?? false }
    var startsInFuture: Bool { start > headerRevision + 1 }

    func hasDelivered(_ key: Bytes, at revision: Int64) -> Bool {
        bounds.contains(key) && start <= revision && revision <= delivered
    }

    /// Ends the watch; only the first cause is kept.
    func finish(_ cause: End) { end = end ?? (cause, .now) }

    /// The watch's history as a sentence for a finding's evidence.
    var text: String {
        let begin = "At \(created.text) it watched \(bounds.text) from revision \(start)"
        let prefix = "\(begin) on \(call.connection.member.name)"
        guard let end else { return "\(prefix)." }
        switch end.cause {
        case .byClient: return "\(prefix), and canceled that at \(end.time.text)."
        case .compacted: return "\(prefix), and was told that this revision is compacted."
        case .failed(let reason): return "\(prefix); at \(end.time.text) \(reason)."
        }
    }
}

extension WatchCreateRequest {
    var bounds: KeyBounds { KeyBounds(key: key.isEmpty ? [0] : key, rangeEnd: rangeEnd) }
    var ignoresPuts: Bool { filters.contains(Self.filterNoPut) }
}
