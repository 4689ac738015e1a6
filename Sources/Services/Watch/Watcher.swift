// Watcher.swift: one watch, and the stream it belongs to.
// Belongs here: their state. Never here: creating, delivering and canceling (WatchHub.swift).
// Source: Rules.md W1-W9.

internal import BinarySearch
internal import Etcd

final class Watcher {
    let id: Int64
    let stream: WatchStream
    let range: WatchRange
    let wantsPrevious: Bool
    let wantsProgress: Bool
    let wantsFragments: Bool
    private let skipsPuts: Bool
    private let skipsDeletes: Bool

    /// The first revision whose events have not been sent to this watch.
    ///
    /// Not updated while the watch is live: a live watch has been sent everything up to `WatchHub.delivered`.
    var nextRevision: Int64
    /// The number by which `WatchAdmissions` tells whether the watch's permissions still need rechecking.
    var admission: UInt64 = 0
    /// Whether the watch receives events as they are published, rather than from the store.
    var isLive = false
    var isCanceled = false
    /// Whether events were sent since the last progress interval (Rules.md W14).
    var hasRecentEvents = false
    /// The watch's position among the watches of the same range; maintained by `WatchIndex`.
    var indexPosition = 0
    /// The indexes of this watch's events in the current batch of new events, or in the current `CatchUpStep`.
    var pending: [Int32] = []
    /// Whether a store read for this watch failed, and its retry is pending.
    var isUnreadable = false
    /// Whether the revision `nextRevision` is too large to hold in memory, so that a `RevisionTransfer` must stream it.
    var awaitsTransfer = false
    /// Whether the watch's last events were held back for lack of memory.
    var isWaitingForMemory = false
    /// The memory charged for the watch, in bytes.
    let charge: Int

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

    /// Whether the filters let a change pass (Rules.md W9).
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
    /// Sorted by ID.
    private(set) var watchers: [Watcher] = []
    private var nextID: Int64 = 0
    var isHalfClosed = false
    /// Whether the client or the server canceled the last watch, and no create request has followed; set by `WatchHub`.
    var hasLostLastWatch = false
    /// The index in `WatchHub.streams` while the stream has watches.
    var hubPosition = 0
    /// The revision that the stream's watches must reach before its progress request gets a response.
    var progressRequested: Int64?
    /// The revision for the newest progress request that was deferred, so that a burst of requests gets one response.
    var postponedProgress: Int64?
    /// The large revision that is being streamed; nothing else may be sent meanwhile.
    var transfer: RevisionTransfer?
    /// Responses without events that wait until `transfer` finishes.
    var deferred: [WatchResponseHead] = []
    /// Whether the buffered bytes exceeded their limit, and the stream has not drained since.
    private var wasFull = false

    init(call: any ServiceCall) {
        self.call = call
    }

    /// Whether the client reads more slowly than events arrive, or a transfer occupies the stream.
    ///
    /// A full stream stays congested until `drained` is called. Otherwise new events for live watches could keep
    /// refilling the buffer, and starve the watches that are still catching up.
    var isCongested: Bool {
        if call.bufferedBytes > WatchLimits.streamBufferedBytesMax { wasFull = true }
        #if SIMULATION
            if ServerBug.transferInterleaves.isPlanted, transfer?.hasBegun == true {
                return wasFull
            }
        #endif
        return wasFull || transfer != nil
    }

    func drained() { wasFull = false }

    func watcher(_ id: Int64) -> Watcher? {
        let position = firstIndex(notBefore: id)
        return position < watchers.count && watchers[position].id == id ? watchers[position] : nil
    }

    /// The requested ID, or the next free ID if `requested` is 0 (Rules.md W2); nil if the requested ID is in use.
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
        watchers.indices.partitionPoint { watchers[$0].id < id }
    }
}

extension WatchCreateRequest {
    /// The watched range; an empty key means "\0", and `range_end` works as in other requests (Rules.md W3, W22).
    var range: WatchRange {
        let start = key.isEmpty ? [0] : key.array
        switch KeyBounds(key: key, rangeEnd: rangeEnd).end {
        case .single: return WatchRange(start: start, end: .single)
        case .unbounded: return WatchRange(start: start, end: .unbounded)
        case .before(let end): return WatchRange(start: start, end: .before(end.array))
        }
    }

    /// Whether no key can be in the range (Rules.md W3).
    var isRangeEmpty: Bool {
        guard case .before(let end) = range.end else { return false }
        return !(Bytes(range.start) < Bytes(end))
    }
}

extension WatchRange {
    var bounds: KeyBounds {
        switch end {
        case .single: KeyBounds(start: Bytes(start), end: .single)
        case .unbounded: KeyBounds(start: Bytes(start), end: .unbounded)
        case .before(let end): KeyBounds(start: Bytes(start), end: .before(Bytes(end)))
        }
    }
}
