// RequestQueue.swift: the queue of waiting requests.
// Belongs here: ordering, byte accounting. Never here: capacity (Admission.swift), ranks (ConnectionUsage.swift).
// Source: Architecture.md, "Fair queuing".

internal import Etcd

/// A queue of requests that tracks their total cost; first in, first out until `reorder` puts it into fair order.
///
/// It uses an array rather than a `Deque`, so that a turn's input and a batch's requests move without copying.
struct RequestQueue {
    typealias Batch = (requests: ArraySlice<ReplicaRequest>, byteCount: Int)

    private var items: [ReplicaRequest] = []
    private var start = 0
    private(set) var byteCount = 0
    /// The cost of the dequeued requests before `start`, which are still in memory.
    private(set) var retainedBytes = 0
    /// The number of requests from this member's own clients.
    private(set) var callCount = 0
    var usage = ConnectionUsage()
    /// Whether the last batch reached a limit on time or bytes, so that the order of requests matters.
    var isContended = false
    private var putsOldestFirst = false
    private var pace = WritePace()

    static let retainedBytesMax = 1 << 20

    var count: Int { items.count - start }
    var isEmpty: Bool { start == items.count }
    var first: ReplicaRequest? { isEmpty ? nil : items[start] }

    mutating func append(_ request: ReplicaRequest) {
        items.append(request)
        note(request)
    }

    /// Appends a request and caps its expiry at `deadline`; returns false if the queue is full.
    mutating func admit(_ request: ReplicaRequest, deadline: Tick) -> Bool {
        guard Admission.admits(request, count: count, bytes: byteCount) else { return false }
        var request = request
        request.expires = min(request.expires, deadline)
        append(request)
        return true
    }

    mutating func append(contentsOf requests: [ReplicaRequest]) {
        for request in requests { append(request) }
    }

    /// Takes an array as the queue's contents without copying it; the queue must be empty.
    mutating func fill(with requests: [ReplicaRequest]) {
        precondition(isEmpty, "\(count) requests wait already")
        items = requests
        start = 0
        retainedBytes = 0
        for request in requests { note(request) }
    }

    mutating func popFirst() -> ReplicaRequest? {
        guard let request = first else { return nil }
        start += 1
        forget(request)
        compact()
        return request
    }

    mutating func take(_ count: Int) -> ArraySlice<ReplicaRequest> {
        let taken = items[start..<start + count]
        for request in taken { forget(request) }
        start += count
        compact()
        return taken
    }

    /// Takes requests until a limit is reached or a membership change is next; an isolated request is taken alone.
    mutating func takeBatch(countMax: Int, bytesMax: Int) -> Batch {
        var end = start
        var bytes = 0
        let last = start + min(count, !isEmpty && items[start].isIsolated ? 1 : countMax)
        while end < last, bytes < bytesMax, !items[end].body.kind.changesMembers,
            end == start || !items[end].isIsolated
        {
            bytes += items[end].byteCount
            end += 1
        }
        return (take(end - start), bytes)
    }

    /// Like `takeBatch`, but takes only light requests, in fair order.
    mutating func takeLightBatch(countMax: Int, bytesMax: Int) -> Batch {
        let candidates = movable.filter { items[$0].isLight }
        let light = usage.fairOrder(of: candidates, in: items).prefix(countMax)
        guard !light.isEmpty else { return ([], 0) }
        moveFirst(light)
        return takeBatch(countMax: light.count, bytesMax: bytesMax)
    }

    /// Moves the requests that a rollback's pace admits to the front, and returns their number.
    mutating func applyPace(perSecond rate: UInt64, now: Tick) -> Int {
        // A fence must neither wait nor be overtaken.
        guard movable.count == count else { return count }
        var admitted: [Int] = []
        for index in start..<items.count {
            items[index].waitingSince = min(items[index].waitingSince, now)
            if pace.admits(items[index], perSecond: rate, now: now) { admitted.append(index) }
        }
        if !admitted.isEmpty { moveFirst(admitted[...]) }
        return admitted.count
    }

    /// Puts the queue into fair order.
    ///
    /// Every second time the oldest request goes first, because a steady stream of cheaper ones would starve it.
    mutating func reorder() {
        let movable = movable
        var order = usage.fairOrder(of: movable, in: items)
        if putsOldestFirst,
            let oldest = movable.min(by: { items[$0].waitingSince < items[$1].waitingSince })
        {
            order = [oldest] + order.filter { $0 != oldest }
        }
        putsOldestFirst.toggle()
        #if SIMULATION
            if ServerBug.promotedRequestRepeated.isPlanted {
                items += zip(movable, order).filter { $0 < $1 }.map { items[$1] }
            }
        #endif
        moveFirst(order[...])
    }

    /// Moves the requests at `indexes` to the front, in that order; the others keep theirs.
    private mutating func moveFirst(_ indexes: ArraySlice<Int>) {
        items = indexes.map { items[$0] } + requests(except: indexes)
        start = 0
        retainedBytes = 0
    }

    private func requests(except indexes: ArraySlice<Int>) -> [ReplicaRequest] {
        var isKept = [Bool](repeating: true, count: items.count)
        for index in indexes { isKept[index] = false }
        return (start..<items.count).filter { isKept[$0] }.map { items[$0] }
    }

    /// The requests that may be reordered, which are those before the first fence.
    ///
    /// A fence is a barrier from a follower: after executing it, the leader refuses the requests that this follower
    /// sent earlier.
    private var movable: Range<Int> { items[start...].prefix { !$0.isFence }.indices }

    /// Returns requests to the front.
    ///
    /// - Parameter isolatedCount: how many of the first ones must each run in a batch of their own.
    mutating func putBack(_ requests: ArraySlice<ReplicaRequest>, isolating isolatedCount: Int = 0)
    {
        guard !requests.isEmpty else { return }
        for request in requests { note(request) }
        items.replaceSubrange(..<start, with: requests)
        for index in 0..<isolatedCount { items[index].isIsolated = true }
        start = 0
        retainedBytes = 0
    }

    mutating func takeAll() -> [ReplicaRequest] {
        let all = Array(items[start...])
        self = RequestQueue()
        return all
    }

    /// Takes the requests whose clients have timed out; executing them all could keep a leader busy for hours.
    ///
    /// - Parameter deadline: caps the expiry of every queued request, because forwarded requests arrive without one.
    mutating func takeExpired(now: Tick, deadline: Tick) -> [ReplicaRequest] {
        items.removeFirst(start)
        for index in items.indices {
            items[index].expires = min(items[index].expires, deadline)
            items[index].waitingSince = min(items[index].waitingSince, now)
        }
        let expired = items.filter { $0.expires <= now }
        items.removeAll { $0.expires <= now }
        for request in expired { forget(request) }
        start = 0
        retainedBytes = 0
        return expired
    }

    /// Offers the high-priority requests and the light ones to `send` in fair order, and removes those that it takes.
    ///
    /// A follower knows no execution times, so it charges the nominal ones.
    mutating func overtake(_ send: (ReplicaRequest) -> Bool) {
        let candidates = (start..<items.count).filter {
            items[$0].body.kind.isHighPriority || items[$0].isLightlyLoaded && items[$0].isLight
        }
        guard !candidates.isEmpty else { return }
        let sent = usage.fairOrder(of: candidates, in: items).filter { send(items[$0]) }
        guard !sent.isEmpty else { return }
        usage.beginRound()
        for index in sent {
            usage.charge(items[index], microseconds: 0)
            forget(items[index])
        }
        items = requests(except: sent[...])
        start = 0
        retainedBytes = 0
    }

    private mutating func note(_ request: ReplicaRequest) {
        byteCount += request.cost
        if request.origin.isCall { callCount += 1 }
    }

    private mutating func forget(_ request: ReplicaRequest) {
        byteCount -= request.cost
        retainedBytes += request.cost
        if request.origin.isCall { callCount -= 1 }
    }

    private mutating func compact() {
        if start == items.count {
            items.removeAllForReuse()
            start = 0
            retainedBytes = 0
        } else if retainedBytes > Self.retainedBytesMax {
            items.removeFirst(start)
            start = 0
            retainedBytes = 0
        }
    }
}
