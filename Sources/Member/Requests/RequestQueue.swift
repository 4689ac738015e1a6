// RequestQueue.swift: the queue of waiting requests, and its admission control.
// Belongs here: ordering, byte accounting, admission. Never here: executing requests.
// Source: Rules.md G14; Architecture.md, "The write path", 2. High-priority requests, which keep an overloaded cluster
// working (keepalives, clearing alarms, membership changes), have reserved capacity. So do lightly loaded connections,
// those with few requests waiting, so that one client that fills the queue cannot shut out the rest.

package import Etcd
internal import Calls

/// Decides whether a queue has capacity for one more request.
package enum Admission {
    /// Returns whether `request` fits into a queue that holds `count` requests with a total cost of `bytes`.
    package static func admits(_ request: ReplicaRequest, count: Int, bytes: Int) -> Bool {
        // An empty queue admits any request, whose size was already checked on arrival.
        guard count > 0 else { return true }
        var countMax = ReplicaLimits.queuedRequestsMax
        var bytesMax = ReplicaLimits.queuedBytesMax
        if request.body.kind.isHighPriority {
            // Bursts get only part of the reserve, so one client's flood of keepalives leaves slots for other clients.
            countMax +=
                request.isBurst
                ? ReplicaLimits.keepAliveBurstsReserve : ReplicaLimits.highPriorityRequestsReserve
            bytesMax += ReplicaLimits.highPriorityBytesReserve
        } else if request.isLightlyLoaded {
            countMax += ReplicaLimits.lightLoadRequestsReserve
            bytesMax += ReplicaLimits.lightLoadBytesReserve
        }
        return count < countMax && bytes + request.cost <= bytesMax
    }
}

extension ConnectionLoad {
    /// Whether the connection's next request may use the light-load reserve.
    package var isLightlyLoaded: Bool {
        requestCount < ReplicaLimits.lightLoadRequestsMax
            && byteCount < ReplicaLimits.lightLoadBytesMax
    }

    /// Whether the connection has so many requests waiting that its next one counts as part of a burst.
    package var isBurst: Bool { requestCount >= ReplicaLimits.burstRequestsMin }

    /// Whether the connection's next keepalive is part of a burst.
    package var isKeepAliveBurst: Bool { keepAliveCount >= ReplicaLimits.burstKeepAlivesMin }
}

extension ReplicaRequest {
    /// Whether the request is small, touches single keys only, and comes from a connection with little else waiting.
    var isLight: Bool { !isBurst && isSmall }

    /// Whether the request is light and among the smallest, which go first when larger light ones flood the leader.
    var isTiny: Bool { isLight && byteCount <= ClientMemory.tinyBytesMax }

    /// Whether the request meets all conditions of `isLight`, except that it may be part of a burst.
    fileprivate var isSmall: Bool {
        guard isLightlyLoaded, byteCount <= ClientMemory.smallBytesMax else { return false }
        switch body {
        case .put(let put): return !put.ignoreValue
        case .deleteRange(let deletion): return deletion.rangeEnd.isEmpty
        case .txn(let txn): return txn.isLight
        case .leaseGrant: return true
        default: return false
        }
    }

    /// Estimates the operations that a light request's connection has waiting, assuming that its requests are alike.
    fileprivate var connectionWork: Int {
        var operations = 1
        if case .txn(let txn) = body {
            operations = max(1, txn.compare.count + max(txn.success.count, txn.failure.count))
        }
        return operations * (Int(siblingCount) + 1)
    }

    /// Whether the request may overtake heavier requests that arrived earlier.
    var hasPriority: Bool { body.kind.isHighPriority || isLight }
}

extension TxnRequest {
    /// Whether the transaction has only a few operations on single keys, like the updates of kube-apiserver.
    fileprivate var isLight: Bool {
        guard compare.count + success.count + failure.count <= 8 else { return false }
        func isLight(_ operation: RequestOp) -> Bool {
            switch operation {
            case .put(let put): !put.ignoreValue
            case .range(let range): range.rangeEnd.isEmpty && range.revision == 0
            case .deleteRange(let deletion): deletion.rangeEnd.isEmpty
            case .txn, .none: false
            }
        }
        return compare.allSatisfy(\.rangeEnd.isEmpty) && success.allSatisfy(isLight)
            && failure.allSatisfy(isLight)
    }

    /// The memory that the compares and operations use besides their keys and values.
    package var decodedBytes: Int {
        var bytes =
            compare.count * MemoryLayout<Compare>.stride
            + (success.count + failure.count) * MemoryLayout<RequestOp>.stride
        for case .txn(let inner) in success { bytes += inner.decodedBytes }
        for case .txn(let inner) in failure { bytes += inner.decodedBytes }
        return bytes
    }
}

extension ReplicaRequest.Body {
    var decodedBytes: Int { if case .txn(let txn) = self { txn.decodedBytes } else { 0 } }
}

/// A FIFO queue of requests that tracks their total cost.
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
    /// Which requests the next `promote` moves forward, in addition to the light ones.
    private var favored = Favored.isolated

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
        (items, start, retainedBytes) = (requests, 0, 0)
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

    /// Takes requests until a limit is reached or a membership change is next.
    mutating func takeBatch(countMax: Int, bytesMax: Int) -> Batch {
        var (end, bytes) = (start, 0)
        let last = start + min(count, countMax)
        while end < last, bytes < bytesMax, !items[end].body.kind.changesMembers {
            bytes += items[end].byteCount
            end += 1
        }
        return (take(end - start), bytes)
    }

    /// Like `takeBatch`, but takes only light requests, from anywhere before the first fence.
    ///
    /// The remaining requests keep their order, on which `Leadership.isolatedCount` relies.
    mutating func takeLightBatch(countMax: Int, bytesMax: Int) -> Batch {
        let movable = movable
        guard movable.contains(where: \.isLight) else { return ([], 0) }
        var (light, rest, bytes) = ([ReplicaRequest](), [ReplicaRequest](), 0)
        // Tiny requests get a batch of their own, because a flood of larger light ones would outlast the pause.
        let hasTiny = movable.contains(where: \.isTiny)
        for request in movable {
            if hasTiny ? request.isTiny : request.isLight, light.count < countMax, bytes < bytesMax
            {
                light.append(request)
                bytes += request.byteCount
            } else {
                rest.append(request)
            }
        }
        items.replaceSubrange(movable.indices, with: light + rest)
        return (take(light.count), bytes)
    }

    /// The requests that may be reordered, which are those before the first fence.
    ///
    /// A fence is a barrier from a follower: after executing it, the leader refuses the requests that this follower
    /// sent earlier.
    private var movable: ArraySlice<ReplicaRequest> { items[start...].prefix { !$0.isFence } }

    mutating func putBack(_ requests: ArraySlice<ReplicaRequest>) {
        guard !requests.isEmpty else { return }
        for request in requests { note(request) }
        items.replaceSubrange(..<start, with: requests)
        (start, retainedBytes) = (0, 0)
    }

    mutating func takeAll() -> [ReplicaRequest] {
        let all = Array(items[start...])
        self = RequestQueue()
        return all
    }

    /// The requests that `promote` moves forward besides the light ones; the cases rotate, so that no kind starves.
    private enum Favored {
        /// A single request, followed by the small requests of bursts.
        ///
        /// That request is the first with high priority or, if there is none, the first that is not part of a burst.
        case isolated
        /// The small requests of bursts.
        case small
        /// The oldest request that is not small.
        case oldest

        var next: Favored {
            switch self {
            case .isolated: .small
            case .small: .oldest
            case .oldest: .isolated
            }
        }
    }

    /// Reorders the queue after an expensive batch, so that cheap requests do not wait behind all the expensive ones.
    ///
    /// Light requests move to the front, followed by the `Favored` ones. Light requests can be slow too, beside huge
    /// keys, so their order rotates as well, and no one kind of flood can hold up the others in every round.
    ///
    /// - Parameter afterOnlyLight: whether that batch had only light requests. If so, the favored requests go first, or
    ///   a steady stream of light requests would starve them.
    mutating func promote(afterOnlyLight: Bool = false) {
        defer { favored = favored.next }
        let movable = movable
        let light = movable.filter(\.isLight).sorted {
            switch favored {
            case .isolated:
                ($0.isTiny ? 1 : 0, $0.waitingSince) < ($1.isTiny ? 1 : 0, $1.waitingSince)
            case .small: ($0.connectionWork, $0.byteCount) < ($1.connectionWork, $1.byteCount)
            case .oldest: $0.waitingSince < $1.waitingSince
            }
        }
        var promoted: [ReplicaRequest] = []
        var rest = movable.filter { !$0.isLight }
        let index: Int? =
            switch favored {
            case .isolated:
                rest.firstIndex(where: \.body.kind.isHighPriority)
                    ?? rest.firstIndex { !$0.isBurst }
            case .small: nil
            case .oldest:
                rest.indices.filter { !rest[$0].isSmall }.min {
                    rest[$0].waitingSince < rest[$1].waitingSince
                }
            }
        if let index { promoted.append(rest.remove(at: index)) }
        if favored != .oldest {
            promoted += rest.filter(\.isSmall)
            #if SIMULATION
                if ServerBug.promotedRequestRepeated.isPlanted {
                    promoted += rest.filter(\.isSmall)
                }
            #endif
            rest.removeAll(where: \.isSmall)
        }
        items.replaceSubrange(
            movable.indices, with: (afterOnlyLight ? promoted + light : light + promoted) + rest)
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
        (start, retainedBytes) = (0, 0)
        return expired
    }

    /// Takes the high-priority and light requests that satisfy `isWanted`, in queue order.
    mutating func takePriorityRequests(where isWanted: (ReplicaRequest) -> Bool) -> [ReplicaRequest]
    {
        guard items[start...].contains(where: \.hasPriority) else { return [] }
        var taken: [ReplicaRequest] = []
        var kept: [ReplicaRequest] = []
        for request in takeAll() {
            if request.hasPriority, isWanted(request) {
                taken.append(request)
            } else {
                kept.append(request)
            }
        }
        fill(with: kept)
        return taken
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
            items.removeAll(keepingCapacity: true)
            (start, retainedBytes) = (0, 0)
        } else if retainedBytes > Self.retainedBytesMax {
            items.removeFirst(start)
            (start, retainedBytes) = (0, 0)
        }
    }
}
