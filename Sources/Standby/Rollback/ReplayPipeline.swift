// ReplayPipeline.swift: keeps several revisions of a rollback in flight.
// Belongs here: the window, the spacing, and what each response proves. Never here: the transactions
// (ReplayedRevision.swift), leases and rounds (RollbackSession.swift).
//
// etcd may reorder concurrent calls. One that arrives before its predecessor fails its condition, and so do those after
// it; each is then sent again. No revision ever has two open calls.

internal import Calls
internal import Etcd
internal import Member

struct ReplayPipeline {
    private struct Call {
        let number: UInt64
        let revision: Int64
        let byteCount: Int
        let sent: Tick
        /// Whether etcd had confirmed the preceding revision, so that the call cannot be early.
        let isDue: Bool
    }

    private static let callsAtFirst = 4
    private static let callsMax = 256
    private static let bytesMax = 1 << 20
    /// The window shrinks at this much more than the best latency, because lease renewals wait behind it.
    private static let queueMillisecondsMax: UInt64 = 100
    private static let gapMicrosecondsMax: UInt64 = 1000

    private let source: SourceClient
    /// The last revision that etcd has confirmed.
    private(set) var position: Int64
    /// The revision to send next.
    private(set) var next: Int64
    /// Oldest first.
    private var open: [Call] = []
    /// The effects of the revisions after `position` that were sent; never iterated.
    private var effects: [Int64: Compare] = [:]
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
            && !open.contains { $0.revision == next }
    }

    /// Sends `next`; the creation of every key that it deletes must have been confirmed.
    mutating func send(_ changes: ReplayedRevision) {
        let request = changes.transaction(after: effects[next - 1]).encoded()
        effects[next] = changes.effect
        if !open.isEmpty, gapMicroseconds > 0 { host.sleep(microseconds: gapMicroseconds) }
        open.append(
            Call(
                number: source.begin(.txn, request), revision: next, byteCount: request.count,
                sent: host.now, isDue: next == position + 1))
        next += 1
    }

    /// Records that etcd has executed a revision, and checks the number that it has given it.
    mutating func confirm(_ revision: Int64, by header: ResponseHeader) throws(StandbyFailure) {
        guard header.revision == revision else {
            throw source.mismatch("has made revision \(header.revision) of revision \(revision)")
        }
        while position < revision {
            position += 1
            effects[position] = nil
        }
        next = max(next, position + 1)
    }

    mutating func takeArrived() throws(StandbyFailure) {
        try source.poll()
        while let call = open.first, source.hasOutcome(of: call.number) { try takeOldest() }
    }

    /// Waits until no call for that revision or an earlier one is open.
    mutating func drain(through revision: Int64) throws(StandbyFailure) {
        while open.contains(where: { $0.revision <= revision }) { try takeOldest() }
    }

    /// Waits for the response to the oldest call.
    mutating func takeOldest() throws(StandbyFailure) {
        let call = open.removeFirst()
        let outcome = try source.finish(call.number)
        if case .failure(let status) = outcome, status.asksForLogin {
            // This logs in again, unless another call has done so already.
            if rewind(to: call) { _ = try source.header() }
            return
        }
        let response: ReceivedTxnResponse = try outcome.decoded()
        if response.succeeded {
            try confirm(call.revision, by: response.header)
            return adapt(toLatency: host.now.since(call.sent))
        }
        // Only a comparison of all keys tells a call that a proxy has repeated from a client's write.
        guard !call.isDue, response.header.revision < call.revision - 1 else {
            throw .failed("it does not have the keys from before revision \(call.revision)")
        }
        if rewind(to: call) {
            // All calls after an early one are wasted.
            window = max(min(window, Self.callsAtFirst), window * 3 / 4)
            gapMicroseconds = min(gapMicroseconds * 5 / 4 + 50, Self.gapMicrosecondsMax)
        }
    }

    /// Makes a call without effect the next one; returns false if an earlier one is to be sent again anyway.
    private mutating func rewind(to call: Call) -> Bool {
        guard call.revision < next else { return false }
        next = max(call.revision, position + 1)
        return true
    }

    private mutating func adapt(toLatency milliseconds: UInt64) {
        // A single call has waited for no other.
        bestMilliseconds = window == 1 ? milliseconds : min(bestMilliseconds, milliseconds)
        let isQueued = milliseconds - bestMilliseconds > Self.queueMillisecondsMax
        window = isQueued ? max(1, window - 1) : min(window + 1, Self.callsMax)
        gapMicroseconds = gapMicroseconds * 127 / 128
    }
}
