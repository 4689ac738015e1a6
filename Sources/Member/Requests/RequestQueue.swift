// RequestQueue.swift: requests that wait, and who may still join them.
// Belongs here: order, bytes, the rule of admission. Never here: carrying anything out.
// Source: Rules.md G14; Architecture.md, "The write path", 3. What keeps a cluster alive while clients storm it
// (leases kept alive, alarms cleared, members changed) has places that nobody else can take. So have clients
// with little waiting: one that fills the queue must not shut out the others.

package import Etcd
internal import Calls

/// Whether one more request may wait where some wait already.
package enum Admission {
    /// - Parameters:
    ///   - count: requests that wait.
    ///   - bytes: what they cost.
    package static func admits(_ request: ReplicaRequest, count: Int, bytes: Int) -> Bool {
        // One alone always fits: its size was judged when it came.
        guard count > 0 else { return true }
        var countMax = ReplicaLimits.queuedRequestsMax
        var bytesMax = ReplicaLimits.queuedBytesMax
        if request.body.kind.isVital {
            countMax += ReplicaLimits.vitalRequestsReserve
            bytesMax += ReplicaLimits.vitalBytesReserve
        } else if request.isModest {
            countMax += ReplicaLimits.modestRequestsReserve
            bytesMax += ReplicaLimits.modestBytesReserve
        }
        return count < countMax && bytes + request.cost <= bytesMax
    }
}

extension ConnectionLoad {
    /// Whether the next request of the connection is a modest one.
    package var isModest: Bool {
        requestCount < ReplicaLimits.modestRequestsMax && byteCount < ReplicaLimits.modestBytesMax
    }
}

extension ReplicaRequest {
    /// Whether it is small, touches single keys only, and comes from a connection with little else waiting.
    var isLight: Bool {
        guard isModest, byteCount <= ClientMemory.smallBytesMax else { return false }
        switch body {
        case .put(let put): return !put.ignoreValue
        case .deleteRange(let deletion): return deletion.rangeEnd.isEmpty
        case .txn(let txn): return txn.isLight
        case .leaseGrant: return true
        default: return false
        }
    }

    /// Whether it may pass heavier requests that came before it.
    var hasPriority: Bool { body.kind.isVital || isLight }
}

extension TxnRequest {
    /// Whether it has a few operations on single keys, like the updates of kube-apiserver.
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

    /// What its compares and operations take in memory beside their keys and values.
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

/// Requests in the order in which they came, with what they cost together.
///
/// An array, not a `Deque`: what a turn brings, and what a batch takes, changes hands whole, without a copy.
struct RequestQueue {
    private var items: [ReplicaRequest] = []
    private var start = 0
    /// What the requests cost.
    private(set) var byteCount = 0
    /// How many of them are vital.
    private(set) var vitalCount = 0
    /// How many are of this member's own clients.
    private(set) var callCount = 0

    var count: Int { items.count - start }
    var isEmpty: Bool { start == items.count }
    var first: ReplicaRequest? { isEmpty ? nil : items[start] }

    /// The request at a place, counted from the oldest.
    subscript(place: Int) -> ReplicaRequest { items[start + place] }

    mutating func append(_ request: ReplicaRequest) {
        items.append(request)
        note(request)
    }

    mutating func append(contentsOf requests: [ReplicaRequest]) {
        for request in requests { append(request) }
    }

    /// Takes over a whole array; there must be nothing yet.
    mutating func fill(with requests: [ReplicaRequest]) {
        precondition(isEmpty, "\(count) requests wait already")
        items = requests
        start = 0
        for request in requests { note(request) }
    }

    mutating func popFirst() -> ReplicaRequest? {
        guard let request = first else { return nil }
        start += 1
        forget(request)
        compact()
        return request
    }

    /// Takes the oldest requests.
    mutating func take(_ count: Int) -> ArraySlice<ReplicaRequest> {
        let taken = items[start..<start + count]
        for request in taken { forget(request) }
        start += count
        compact()
        return taken
    }

    /// Puts requests before all others.
    mutating func putBack(_ requests: ArraySlice<ReplicaRequest>) {
        guard !requests.isEmpty else { return }
        for request in requests { note(request) }
        items.replaceSubrange(..<start, with: requests)
        start = 0
    }

    mutating func takeAll() -> [ReplicaRequest] {
        let all = Array(items[start...])
        self = RequestQueue()
        return all
    }

    /// Moves the light requests to the front, after a heavy batch: they then wait for one such batch, not for all.
    mutating func promoteLight() {
        guard items[start...].drop(while: \.isLight).contains(where: \.isLight) else { return }
        let all = takeAll()
        // A fence keeps its place among the requests of its sender, which it refuses from then on.
        let end = all.firstIndex(where: \.isFence) ?? all.count
        fill(with: all[..<end].filter(\.isLight) + all[..<end].filter { !$0.isLight } + all[end...])
    }

    /// Takes the vital ones, and the light ones if `includesLight`, oldest first and as long as `isWanted`.
    mutating func takeVital(includesLight: Bool = false, while isWanted: (ReplicaRequest) -> Bool)
        -> [ReplicaRequest]
    {
        var taken: [ReplicaRequest] = []
        var kept: [ReplicaRequest] = []
        var isOpen = true
        for request in takeAll() {
            if isOpen, includesLight ? request.hasPriority : request.body.kind.isVital {
                isOpen = isWanted(request)
                if isOpen {
                    taken.append(request)
                    continue
                }
            }
            kept.append(request)
        }
        fill(with: kept)
        return taken
    }

    private mutating func note(_ request: ReplicaRequest) {
        byteCount += request.cost
        if request.body.kind.isVital { vitalCount += 1 }
        if request.origin.isCall { callCount += 1 }
    }

    private mutating func forget(_ request: ReplicaRequest) {
        byteCount -= request.cost
        if request.body.kind.isVital { vitalCount -= 1 }
        if request.origin.isCall { callCount -= 1 }
    }

    private mutating func compact() {
        if start == items.count {
            items.removeAll(keepingCapacity: true)
            start = 0
        } else if start > 4096 {
            items.removeFirst(start)
            start = 0
        }
    }
}
