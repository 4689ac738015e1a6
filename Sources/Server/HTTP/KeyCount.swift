// KeyCount.swift: counts the live keys for the metrics, on demand.
// Belongs here: deciding when to recount. Never here: counting (Member/Range).
// Counting a million keys takes 0.1 s, too long for every scrape. So after a slow count, the next one waits at least 30
// seconds. A count runs in steps, between which the event loop serves other calls.

internal import Calls
internal import Etcd
internal import Member
internal import Services
internal import Synchronization

/// The last count, shared by all event loops.
final class KeyCountState: Sendable {
    fileprivate let revision = Atomic<Int64>(0)
    fileprivate let countedAt = Atomic<UInt64>(0)
    fileprivate let durationMilliseconds = Atomic<UInt64>(0)
    fileprivate let isCounting = Atomic<Bool>(false)
}

/// Refreshes the key count from one event loop.
struct KeyCount {
    let router: RequestRouter
    let metrics: MVCCMetrics

    private static let cheapCountMillisecondsMax: UInt64 = 20
    private static let intervalMilliseconds: UInt64 = 30_000
    /// How long a scrape waits for the count; a later result appears in the next scrape.
    private static let timeoutMilliseconds: UInt64 = 1_000

    /// Recounts if needed, then calls `then`.
    func refresh(_ then: @escaping () -> Void) {
        let state = metrics.keyCount
        let now = router.context.environment.now
        let revision = router.context.status.published.revision
        let age = now.since(Tick(milliseconds: state.countedAt.load(ordering: .relaxed)))
        let isCheap =
            state.durationMilliseconds.load(ordering: .relaxed) <= Self.cheapCountMillisecondsMax
        guard revision != state.revision.load(ordering: .relaxed),
            router.context.status.published.totalBytes > 0,
            isCheap || age >= Self.intervalMilliseconds,
            !state.isCounting.exchange(true, ordering: .acquiring)
        else { return then() }
        var isWaiting = true
        let finish = {
            guard isWaiting else { return }
            isWaiting = false
            then()
        }
        let gauge = metrics.keys
        let environment = router.context.environment
        router.countKeys { count in
            let done = environment.now
            if let count {
                gauge.set(count)
                state.revision.store(revision, ordering: .relaxed)
                state.countedAt.store(done.milliseconds, ordering: .relaxed)
                state.durationMilliseconds.store(done.since(now), ordering: .relaxed)
            }
            state.isCounting.store(false, ordering: .releasing)
            finish()
        }
        if isWaiting { environment.after(milliseconds: Self.timeoutMilliseconds, finish) }
    }
}

extension RequestRouter {
    /// Counts the live keys in steps; nil if the store can't be read now.
    func countKeys(_ report: @escaping (Int64?) -> Void) {
        let request = RangeRequest.with {
            $0.key = [0]
            $0.rangeEnd = [0]
            $0.countOnly = true
        }
        let call = InternalCall { status, response in
            report(
                status.code == .ok
                    ? response.flatMap(ReceivedRangeResponse.init(valid:))?.count : nil)
        }
        do throws(CallFailure) {
            try reads.begin(LongRead(call: call, work: .range(request), isInternal: true))
        } catch {
            call.finish(error.status)
        }
    }
}
