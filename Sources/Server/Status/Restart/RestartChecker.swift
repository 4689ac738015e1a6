// RestartChecker.swift: runs a member's restart checks on their own thread, periodically and on request.
// Belongs here: when a check runs, and its latest result. Never here: what is checked (RestartCheck.swift).
// Invariant: requests never wait for a check, and no number of them makes checks more frequent than `gapNanoseconds`.

internal import Diagnostics
internal import Etcd
internal import Machine
internal import Synchronization

final class RestartChecker: Sendable {
    private struct State {
        var result = RestartReport.empty
        var begun: UInt64 = 0
        /// When the running check began; nil between checks.
        var runningSince: UInt64?
        var peers = MemberObserver.PeerView()
    }

    private static let gapNanoseconds: UInt64 = 500_000_000
    private static let intervalMilliseconds: UInt64 = 30_000
    /// Connections time out sooner, so a check that takes this long is blocked by a file or a name lookup.
    private static let overdueNanoseconds: UInt64 = 20_000_000_000

    private let check: RestartCheck
    private let run = UInt64.random(in: 1 ... .max)
    private let state = Mutex(State())
    private let worker = Worker("restart check")

    init(_ check: RestartCheck) { self.check = check }

    func start() {
        worker.start { [self] in
            // The first request is due at once. The clock starts at boot, which may be less than a gap ago.
            var began = max(MonotonicClock.nanoseconds, Self.gapNanoseconds) - Self.gapNanoseconds
            while awaitNextCheck(after: began) {
                began = MonotonicClock.nanoseconds
                runCheck()
            }
        }
    }

    /// Does not wait for a running check, which may be blocked, and which changes nothing.
    func stop() { worker.cancel() }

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
        worker.wake()
        return report
    }

    /// Returns false after `stop`.
    private func awaitNextCheck(after last: UInt64) -> Bool {
        let elapsed = min(
            (MonotonicClock.nanoseconds - last) / 1_000_000, Self.intervalMilliseconds)
        return worker.wait(milliseconds: Self.intervalMilliseconds - elapsed)
            && worker.stopping.pause(until: last + Self.gapNanoseconds)
            // The coming check also serves the requests that were made during the gap.
            && worker.wait(milliseconds: 0)
    }

    private func runCheck() {
        let number = state.withLock { state in
            state.runningSince = MonotonicClock.nanoseconds
            state.begun += 1
            return state.begun
        }
        var result = check.run { state.withLock { $0.peers } }
        result.number = number
        state.withLock {
            $0.result = result
            $0.runningSince = nil
        }
    }
}
