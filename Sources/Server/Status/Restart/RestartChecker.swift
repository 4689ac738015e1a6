// RestartChecker.swift: runs a member's restart checks on their own thread, periodically and on request.
// Belongs here: when a check runs, and its latest result. Never here: what is checked (RestartCheck.swift).
// Invariant: requests never wait for a check, and no number of them makes checks more frequent than `gapNanoseconds`.

internal import Diagnostics
internal import Etcd
internal import Machine
internal import Storage
internal import Synchronization

final class RestartChecker: Sendable {
    private struct State {
        var result = RestartReport.empty
        var begun: UInt64 = 0
        /// When the running check began; nil between checks.
        var runningSince: UInt64?
        var isRequested = false
        var isStopped = false
        var peers = MemberObserver.PeerView()
    }

    private static let gapNanoseconds: UInt64 = 500_000_000
    private static let intervalNanoseconds: UInt64 = 30_000_000_000
    /// Connections time out sooner, so a check that takes this long is blocked by a file or a name lookup.
    private static let overdueNanoseconds: UInt64 = 20_000_000_000

    private let check: RestartCheck
    private let run = UInt64.random(in: 1 ... .max)
    private let state = Mutex(State())
    /// Held from the thread's look at `state` until it sleeps, so that no wakeup is lost.
    private let monitor = Monitor()
    private let changed = MonitorCondition()

    init(_ check: RestartCheck) { self.check = check }

    func start() {
        _ = SystemThread { [self] in
            // The first request is due at once. The clock starts at boot, which may be less than a gap ago.
            var began = max(MonotonicClock.nanoseconds, Self.gapNanoseconds) - Self.gapNanoseconds
            while let number = awaitNextCheck(after: began) {
                began = MonotonicClock.nanoseconds
                var result = check.run { state.withLock { $0.peers } }
                result.number = number
                state.withLock {
                    $0.result = result
                    $0.runningSince = nil
                }
            }
        }
    }

    /// Does not wait for a running check, which may be blocked, and which changes nothing.
    func stop() {
        state.withLock { $0.isStopped = true }
        monitor.withLock { changed.signal() }
    }

    func note(_ peers: MemberObserver.PeerView) { state.withLock { $0.peers = peers } }

    /// The result of the last finished check.
    var latest: RestartReport {
        state.withLock { state in
            var report = state.result
            report.run = run
            report.begun = state.begun
            if let since = state.runningSince,
                MonotonicClock.nanoseconds - since > Self.overdueNanoseconds
            {
                report.problems.append(
                    RestartProblem(
                        .configuration,
                        text: "a configured file or a name lookup blocks the restart check"))
            }
            return report
        }
    }

    /// Returns `latest`, and schedules another check.
    func request() -> RestartReport {
        let report = latest
        state.withLock { $0.isRequested = true }
        monitor.withLock { changed.signal() }
        return report
    }

    /// Returns the number of the next check once it is due; nil after `stop`.
    private func awaitNextCheck(after last: UInt64) -> UInt64? {
        monitor.lock()
        defer { monitor.unlock() }
        while true {
            let (isStopped, isRequested) = state.withLock { ($0.isStopped, $0.isRequested) }
            if isStopped { return nil }
            let due = last + (isRequested ? Self.gapNanoseconds : Self.intervalNanoseconds)
            guard MonotonicClock.nanoseconds < due else { break }
            changed.wait(monitor, untilNanoseconds: due)
        }
        return state.withLock { state in
            state.isRequested = false
            state.runningSince = MonotonicClock.nanoseconds
            state.begun += 1
            return state.begun
        }
    }
}
