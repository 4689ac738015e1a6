// ClusterReporter.swift: gets the reports of all members for the status page and for `martlet status`.
// Belongs here: sharing one round among callers, and a replica loop that does not respond. Never here: the round itself
// (ReportExchange.swift).

internal import Machine
internal import Member
internal import NIOCore
internal import Synchronization

/// The source of reports for all event loops.
final class ClusterReporter: Sendable {
    private struct Round {
        let reports: EventLoopFuture<[MemberReport]>
        var ended: Tick?
    }

    /// Anybody may ask, so rounds are this far apart; a result is never reused, as a member may have died since.
    private static let pauseMilliseconds: UInt64 = 100
    /// After this, the replica's loop counts as hung.
    private static let timeout = ReportExchange.timeout + .milliseconds(400)

    let observer: MemberObserver
    /// Weak, because the network can open the client ports, which hold this.
    private weak let peers: PeerNetwork?
    private let latest = Mutex<Round?>(nil)

    init(_ observer: MemberObserver, peers: PeerNetwork) {
        (self.observer, self.peers) = (observer, peers)
    }

    /// Passes on this member's report and then those of its peers, on the caller's loop.
    func collect(on loop: any EventLoop, _ done: @escaping ([MemberReport]) -> Void) {
        var newPromise: EventLoopPromise<[MemberReport]>?
        var pause: UInt64 = 0
        let reports = latest.withLock { latest in
            if let latest, latest.ended == nil { return latest.reports }
            let age = latest?.ended.map(MonotonicClock.now.since) ?? .max
            pause = Self.pauseMilliseconds - min(age, Self.pauseMilliseconds)
            let promise = loop.makePromise(of: [MemberReport].self)
            (newPromise, latest) = (promise, Round(reports: promise.futureResult))
            return promise.futureResult
        }
        if let newPromise {
            // This also runs if the loop shuts down first.
            loop.scheduleTask(in: .milliseconds(Int64(pause))) {}.futureResult.whenComplete {
                [self] result in
                if case .success = result { begin(newPromise, on: loop) } else { newPromise.succeed([]) }
            }
        }
        reports.hop(to: loop).assumeIsolated().whenSuccess(done)
    }

    private func begin(_ promise: EventLoopPromise<[MemberReport]>, on loop: any EventLoop) {
        observer.refresh()
        let fallback = loop.scheduleTask(in: Self.timeout) {}
        // This also runs if the loop shuts down first, so the promise is never left open.
        fallback.futureResult.whenComplete { [observer] _ in
            var own = observer.report()
            own.set(.hung)
            promise.succeed([own])
        }
        promise.futureResult.whenComplete { [self] _ in
            latest.withLock { $0?.ended = MonotonicClock.now }
        }
        peers?.collectReports(for: promise)
    }
}
