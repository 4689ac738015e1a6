// ReplayPipeline.swift: keeps several revisions of a rollback in flight.
// Belongs here: the window, the spacing, and what each response proves. Never here: the transactions
// (ReplayedRevision.swift), leases and rounds (RollbackSession.swift).
//
// etcd may reorder concurrent calls. A call therefore offers its own revision or one of those just before it, and etcd
// executes the one that is next, if any. A call that is earlier than that allows has no effect, and neither have those
// after it; each is then sent again. A revision counts only once a response has shown its execution.

internal import Calls
internal import Etcd
internal import Member

struct ReplayPipeline {
    private struct Call {
        let number: UInt64
        /// The revisions that it offers.
        let revisions: ClosedRange<Int64>
        let byteCount: Int
        let sent: Tick
        /// Whether no other call was open, and none offers its revision, so that it can be neither early nor late.
        let isDue: Bool
    }

    private struct Sent {
        let transaction: TxnRequest
        let effect: Compare
        /// What it takes of `offerSizeMax`, which is all of it if its own call is due.
        let size: Int
        var isExecuted = false
    }

    private static let callsAtFirst = 4
    private static let callsMax = 256
    private static let bytesMax = 1 << 20
    /// The window shrinks at this much more than the best latency, because lease renewals wait behind it.
    private static let queueMillisecondsMax: UInt64 = 100
    private static let gapMicrosecondsMax: UInt64 = 1000
    private static let sparesMax: Int64 = 12
    /// The bytes of a call that offers several revisions.
    ///
    /// These also share etcd's `--max-txn-ops`, so each operation or condition counts as at least `operationSize`.
    private static let offerSizeMax = 8 << 10
    private static let operationSize = offerSizeMax / ReplayedRevision.operationsMax

    private let source: SourceClient
    /// The last revision that etcd has confirmed.
    private(set) var position: Int64
    /// The revision to send next.
    private(set) var next: Int64
    /// Oldest first.
    private var open: [Call] = []
    /// The revisions after `position` that were sent; never iterated.
    private var unconfirmed: [Int64: Sent] = [:]
    /// How many earlier revisions a call offers, which is none until etcd has reordered calls.
    private var spares: Int64 = 0
    private var window = callsAtFirst
    private var bestMilliseconds = UInt64.max
    /// The pause between two calls, which grows while etcd reorders them.
    private var gapMicroseconds: UInt64 = 0

    init(_ source: SourceClient, at revision: Int64) {
        self.source = source
        position = revision
        next = revision + 1
    }

    private var host: any StandbyHost { source.store.host }

    var isEmpty: Bool { open.isEmpty }

    /// Whether `next` may be sent now.
    var admitsNext: Bool {
        open.count < window && open.reduce(0) { $0 + $1.byteCount } < Self.bytesMax
            && next - position <= 2 * Self.callsMax
            && !open.contains { $0.revisions.upperBound == next }
    }

    /// Sends `next`; the creation of every key that it deletes must have been drained.
    mutating func send(_ changes: ReplayedRevision) {
        let transaction = changes.transaction(after: unconfirmed[next - 1]?.effect)
        let operationCount = max(changes.count, transaction.compare.count)
        let alone = transaction.encoded()
        let size = max(alone.count, operationCount * Self.operationSize)
        let sent = Sent(
            transaction: transaction, effect: changes.effect,
            size: open.isEmpty ? Self.offerSizeMax : size,
            isExecuted: unconfirmed[next]?.isExecuted ?? false)
        unconfirmed[next] = sent
        let (first, offer) = offer(endingWith: sent)
        let request = first == next ? alone : offer.encoded()
        if !open.isEmpty, gapMicroseconds > 0 { host.sleep(microseconds: gapMicroseconds) }
        open.append(
            Call(
                number: source.begin(.txn, request), revisions: first...next,
                byteCount: request.count,
                sent: host.now, isDue: open.isEmpty))
        next += 1
    }

    /// The oldest revision that fits into the call for `next`, and its transaction, whose failure offers the others.
    private func offer(endingWith last: Sent) -> (first: Int64, transaction: TxnRequest) {
        var first = next
        var offer = last.transaction
        var size = last.size
        while next - first < spares, let earlier = unconfirmed[first - 1],
            size + earlier.size <= Self.offerSizeMax
        {
            var outer = earlier.transaction
            outer.failure = [.txn(offer)]
            offer = outer
            size += earlier.size
            first -= 1
        }
        return (first, offer)
    }

    /// Records that etcd has executed a revision, and checks the number that it has given it.
    mutating func confirm(_ revision: Int64, by header: ResponseHeader) throws(StandbyFailure) {
        guard header.revision == revision else {
            throw source.mismatch("has made revision \(header.revision) of revision \(revision)")
        }
        unconfirmed[revision]?.isExecuted = true
        while position + 1 == revision || unconfirmed[position + 1]?.isExecuted == true {
            position += 1
            unconfirmed[position] = nil
        }
        next = max(next, position + 1)
    }

    mutating func takeArrived() throws(StandbyFailure) {
        try source.poll()
        while let call = open.first, source.hasOutcome(of: call.number) { try takeOldest() }
    }

    /// Waits until no open call offers that revision or an earlier one; any of those that etcd lacks becomes the next.
    mutating func drain(through revision: Int64) throws(StandbyFailure) {
        while open.contains(where: { $0.revisions.lowerBound <= revision }) { try takeOldest() }
        if position < revision { next = position + 1 }
    }

    /// Waits for the response to the oldest call.
    mutating func takeOldest() throws(StandbyFailure) {
        let call = open.removeFirst()
        // Each call that came too late has left one of the last revisions without a call.
        defer { if open.isEmpty { next = position + 1 } }
        let outcome = try source.finish(call.number)
        if case .failure(let status) = outcome, status.asksForLogin {
            // This logs in again, unless another call has done so already.
            if rewind(after: call) { _ = try source.header() }
            return
        }
        let response: ReceivedTxnResponse = try outcome.decoded()
        if let depth = Self.depthOfSuccess(in: response) {
            try confirm(call.revisions.lowerBound + depth, by: response.header)
            return adapt(toLatency: host.now.since(call.sent))
        }
        // Only a comparison of all keys tells a call that a proxy has repeated from a client's write.
        let needed = response.header.revision + 1
        guard !call.isDue, !call.revisions.contains(needed) else {
            throw .failed(
                "it does not have the keys from before revision \(call.revisions.upperBound)")
        }
        if needed < call.revisions.lowerBound, rewind(after: call) {
            // All calls after an early one are wasted.
            window = max(min(window, Self.callsAtFirst), window * 3 / 4)
            gapMicroseconds = min(gapMicroseconds * 5 / 4 + 50, Self.gapMicrosecondsMax)
            spares = Self.sparesMax
        }
    }

    /// How many offers etcd has passed over before the one that it executed; nil if it executed none.
    private static func depthOfSuccess(in response: ReceivedTxnResponse) -> Int64? {
        if response.succeeded { return 0 }
        guard case .txn(let inner)? = response.responses.first else { return nil }
        return depthOfSuccess(in: inner).map { $0 + 1 }
    }

    /// Continues after the last confirmed revision; returns false if an earlier call has caused that already.
    private mutating func rewind(after call: Call) -> Bool {
        guard call.revisions.upperBound < next else { return false }
        next = position + 1
        return true
    }

    private mutating func adapt(toLatency milliseconds: UInt64) {
        // A single call has waited for no other.
        bestMilliseconds = window == 1 ? milliseconds : min(bestMilliseconds, milliseconds)
        let isQueued = milliseconds - bestMilliseconds > Self.queueMillisecondsMax
        window = isQueued ? max(1, window - 1) : min(window + 1, Self.callsMax)
        // The spare revisions cost bandwidth.
        if isQueued { spares = max(0, spares - 1) }
        gapMicroseconds = gapMicroseconds * 127 / 128
    }
}
