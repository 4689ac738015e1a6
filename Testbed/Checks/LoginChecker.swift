// LoginChecker.swift: checks that a client logs in again when its token is refused.
// Belongs here: refusals and logins. Never here: tokens and passwords, which no report may contain.

import Calls
import Etcd
import EtcdResponses
import SimulationShared

final class LoginChecker: Checker {
    private let reporter: Reporter
    private(set) var lastLogin = Moment.zero
    /// The first refusal since the last login, and the number of refusals since then.
    private var pending: (time: Moment, count: Int)?
    private(set) var lastRefusal = Moment.zero
    private var isReported = false

    init(_ reporter: Reporter) { self.reporter = reporter }

    var expectation: String? { pending.map { _ in "log in again" } }

    func forget() { pending = nil }

    func observe(_ observation: Observation) {
        switch observation {
        case .response(let call, _) where call.method == .authenticate:
            (lastLogin, pending, isReported) = (.now, nil, false)
        case .response(let call, let message) where call.method == .watch:
            let reason = DecodedWatchResponse(valid: message)?.cancelReason ?? ""
            if reason.hasSuffix("invalid auth token") { refused(call) }
        case .ended(let call, .status(let status)) where status.code == .unauthenticated:
            refused(call)
        default: break
        }
    }

    private func refused(_ call: Call) {
        lastRefusal = .now
        // Ignore a call that began before the last login, since it still carried the old token.
        guard call.began > lastLogin, !isReported else { return }
        pending = (pending?.time ?? .now, (pending?.count ?? 0) + 1)
    }

    func observe(_ execution: Execution, of call: Call) {}

    func evaluate() {
        guard let pending, reporter.journal.isOverdue(since: pending.time) else { return }
        reporter.report(
            .noNewLogin,
            [
                "At \(pending.time.text) a member refused its token; the number of refusals reached \(pending.count).",
                "It did not log in again within \(durationText(reporter.journal.grace)).",
            ])
        (self.pending, isReported) = (nil, true)
    }
}
