// Watcher.swift: one watch, and the stream it belongs to.
// Belongs here: their state. Never here: what happens to it (WatchHub.swift).
// Source: Rules.md W1-W9.

internal import Etcd

/// One watch on a stream.
final class Watcher {
    let id: Int64
    let stream: WatchStream
    let range: WatchRange
    let wantsPrevious: Bool
    let wantsProgress: Bool
    let wantsFragments: Bool
    private let skipsPuts: Bool
    private let skipsDeletes: Bool

    /// The first revision that this watch has not been sent or passed by.
    ///
    /// Only moved when the watch leaves or enters the live index, or catches up: a live watch has seen
    /// everything the hub has delivered.
    var nextRevision: Int64
    /// Its number in `WatchAdmissions`.
    var admission: UInt64 = 0
    /// Whether the hub hands it events as they come.
    var isLive = false
    /// Whether the client, or the server, ended it.
    var isCanceled = false
    /// Whether events were sent since the last progress interval (W14).
    var wasSent = false
    /// Where the index that holds it keeps it among the watches of its range; the index's own.
    var indexPosition = 0
    /// Places in the batch being delivered, or in the step of catching up, that this watch wants.
    var pending: [Int32] = []
    /// Whether the store could not be read for it a moment ago.
    var isUnreadable = false
    /// Whether `nextRevision` is too large for a step, and has to be streamed to it.
    var awaitsTransfer = false
    /// Whether its last events were held back for lack of memory.
    var isWaitingForMemory = false
    /// What it is charged.
    let charge: Int

    /// Whether a step of catching up may read for it.
    var canCatchUp: Bool { !isUnreadable && !stream.isCongested }

    static func charge(for request: WatchCreateRequest) -> Int {
        WatchLimits.watchBytes + request.key.count + request.rangeEnd.count
    }

    init(_ request: WatchCreateRequest, id: Int64, stream: WatchStream, nextRevision: Int64) {
        self.id = id
        self.stream = stream
        charge = Self.charge(for: request)
        range = request.range
        wantsPrevious = request.prevKV
        wantsProgress = request.progressNotify
        wantsFragments = request.fragment
        skipsPuts = request.filters.contains(0)
        skipsDeletes = request.filters.contains(1)
        self.nextRevision = nextRevision
    }

    /// Whether the filters let a change pass (W9).
    func wants(isDelete: Bool) -> Bool {
        #if SIMULATION
            if ServerBug.watchFilterIgnored.isPlanted { return true }
        #endif
        return isDelete ? !skipsDeletes : !skipsPuts
    }
}

/// The watches of one call.
package final class WatchStream {
    let call: any ServiceCall
    /// By ascending id.
    private(set) var watchers: [Watcher] = []
    private var nextID: Int64 = 0
    /// Whether the client will send no more.
    var isHalfClosed = false
    /// Whether the last watch was canceled, by either side, and the client has asked for none since; kept by the hub.
    var isAbandoned = false
    /// Where among its streams the hub keeps it, while it has watches; the hub's own.
    var hubPosition = 0
    /// The client waits to hear that it has seen everything up to this revision at least; kept by the hub.
    var progressRequested: Int64?
    /// The revision of the newest progress request that waits for a step of the loop.
    var postponedProgress: Int64?
    /// The large revision that is being streamed; nothing else may be sent meanwhile.
    var transfer: RevisionTransfer?
    /// Responses without events that wait for its end.
    var deferred: [WatchResponseHead] = []
    /// Whether the client was seen to have too much to take, and has not taken nearly all of it since.
    private var wasFull = false

    init(call: any ServiceCall) {
        self.call = call
    }

    /// Whether the client takes events more slowly than they come.
    ///
    /// Once seen, that holds until `drained`: events for live watches would put off the moment that those behind
    /// wait for.
    var isCongested: Bool {
        if call.bufferedBytes > WatchLimits.streamBufferedBytesMax { wasFull = true }
        #if SIMULATION
            if ServerBug.transferInterleaves.isPlanted, transfer?.hasBegun == true {
                return wasFull
            }
        #endif
        return wasFull || transfer != nil
    }

    /// The client has taken nearly all that was sent.
    func drained() { wasFull = false }

    /// The watch of an id.
    func watcher(_ id: Int64) -> Watcher? {
        let position = firstIndex(notBefore: id)
        return position < watchers.count && watchers[position].id == id ? watchers[position] : nil
    }

    /// The id for a new watch: the one asked for, or the next free one (W2); nil if it is taken.
    func takeID(requested: Int64) -> Int64? {
        if requested != 0 { return watcher(requested) == nil ? requested : nil }
        while watcher(nextID) != nil { nextID += 1 }
        defer { nextID += 1 }
        return nextID
    }

    func insert(_ watcher: Watcher) {
        watchers.insert(watcher, at: firstIndex(notBefore: watcher.id))
    }

    func removeAll() {
        watchers = []
    }

    func remove(_ watcher: Watcher) {
        let position = firstIndex(notBefore: watcher.id)
        precondition(
            position < watchers.count && watchers[position] === watcher,
            "watch \(watcher.id) is not on its stream")
        watchers.remove(at: position)
    }

    private func firstIndex(notBefore id: Int64) -> Int {
        var low = 0
        var high = watchers.count
        while low < high {
            let middle = (low + high) / 2
            if watchers[middle].id < id { low = middle + 1 } else { high = middle }
        }
        return low
    }
}

extension WatchCreateRequest {
    /// The range watched: an empty key stands for "\0" (W3), in the one reading of range_end (W22).
    var range: WatchRange {
        let start = key.isEmpty ? [0] : key.array
        switch KeyBounds(key: key, rangeEnd: rangeEnd).end {
        case .single: return WatchRange(start: start, end: .single)
        case .unbounded: return WatchRange(start: start, end: .unbounded)
        case .before(let end): return WatchRange(start: start, end: .before(end.array))
        }
    }

    /// Whether no key can be in the range (W3).
    var isRangeEmpty: Bool {
        guard case .before(let end) = range.end else { return false }
        return !(Bytes(range.start) < Bytes(end))
    }
}

extension WatchRange {
    /// The same range in the form of other requests.
    var bounds: KeyBounds {
        switch end {
        case .single: KeyBounds(start: Bytes(start), end: .single)
        case .unbounded: KeyBounds(start: Bytes(start), end: .unbounded)
        case .before(let end): KeyBounds(start: Bytes(start), end: .before(Bytes(end)))
        }
    }
}
