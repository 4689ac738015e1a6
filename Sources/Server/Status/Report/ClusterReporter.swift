// ClusterReporter.swift: gets the reports of all members for the status page and for `martlet status`.
// Belongs here: sharing a round among callers, handling a hung replica. Never here: the round (ReportExchange.swift).

internal import Diagnostics
internal import Etcd
internal import Host
internal import Machine
internal import Member
internal import NIOCore
internal import Synchronization

/// Collects cluster reports on behalf of all event loops.
final class ClusterReporter: Sendable {
    private struct Round {
        let reports: EventLoopFuture<[MemberReport]>
        var ended: Tick?
    }

    /// The minimum gap between rounds, because clients can start them without a login.
    ///
    /// A finished round's reports are not reused, because a member may have failed since.
    private static let pauseMilliseconds: UInt64 = 100
    /// If a round takes longer, the replica's loop counts as hung.
    private static let timeout = ReportExchange.timeout + .milliseconds(400)

    let observer: MemberObserver
    /// Weak to avoid a cycle: the peer network references the client ports, which retain this reporter.
    private weak let peers: PeerNetwork?
    private let latest = Mutex<Round?>(nil)

    init(_ observer: MemberObserver, peers: PeerNetwork) {
        self.observer = observer
        self.peers = peers
    }

    /// Calls `done` on `loop` with this member's report, followed by its peers' reports.
    func collect(on loop: any EventLoop, _ done: @escaping ([MemberReport]) -> Void) {
        var newPromise: EventLoopPromise<[MemberReport]>?
        var pause: UInt64 = 0
        let reports = latest.withLock { latest in
            if let latest, latest.ended == nil { return latest.reports }
            let age = latest?.ended.map(MonotonicClock.now.since) ?? .max
            pause = Self.pauseMilliseconds - min(age, Self.pauseMilliseconds)
            let promise = loop.makePromise(of: [MemberReport].self)
            newPromise = promise
            latest = Round(reports: promise.futureResult)
            return promise.futureResult
        }
        if let newPromise {
            // This also runs if the loop shuts down first.
            loop.scheduleTask(in: .milliseconds(Int64(pause))) {}.futureResult.whenComplete {
                [self] result in
                if case .success = result {
                    begin(newPromise, on: loop)
                } else {
                    newPromise.succeed([])
                }
            }
        }
        reports.hop(to: loop).assumeIsolated().whenSuccess(done)
    }

    /// Like `collect`, but makes further rounds while the leader seems to be changing.
    func collectSettled(
        on loop: any EventLoop, retries: Int = 2, _ done: @escaping ([MemberReport]) -> Void
    ) {
        collect(on: loop) { [self] reports in
            guard retries > 0, Survey(reports: reports).mayBeChangingLeader else {
                return done(reports)
            }
            collectSettled(on: loop, retries: retries - 1, done)
        }
    }

    private func begin(_ promise: EventLoopPromise<[MemberReport]>, on loop: any EventLoop) {
        observer.refresh()
        observer.refreshQuotas()
        let isDone = Atomic(false)
        let fallback = loop.scheduleTask(in: Self.timeout) {}
        // This also runs if the loop shuts down first, so the promise is always completed.
        fallback.futureResult.whenComplete { [observer] _ in
            guard !isDone.load(ordering: .relaxed) else { return }
            var own = observer.report()
            own.set(.hung)
            promise.succeed([own])
        }
        promise.futureResult.whenComplete { [self] _ in
            isDone.store(true, ordering: .relaxed)
            latest.withLock { $0?.ended = MonotonicClock.now }
        }
        peers?.collectReports(for: promise)
    }
}
