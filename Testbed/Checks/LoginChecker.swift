// LoginChecker.swift: checks that a client logs in again when its token is refused.
// Belongs here: refusals and logins. Never here: tokens and passwords, which no report may contain.

import Calls
import Etcd
import SimulationShared

final class LoginChecker: Checker {
    private let journal: Journal
    private(set) var lastLogin = Moment.zero
    private(set) var lastRefusal = Moment.zero
    /// The first refusal since a token was last accepted, and the number of refusals since then.
    private var pending: (time: Moment, count: Int, client: Client)?
    private var isReported = false

    init(_ journal: Journal) { self.journal = journal }

    var expectations: [Expectation] {
        pending == nil ? [] : [Expectation(rule: .noNewLogin, action: "use a new token")]
    }

    func forget() {
        pending = nil
        isReported = false
    }

    func observe(_ observation: Observation) {
        switch observation {
        case .response(let call, _) where call.method == .authenticate:
            lastLogin = .now
        case .response(let call, let message) where call.method == .watch:
            let response = ReceivedWatchResponse(valid: message) ?? .empty
            // etcd's protocol gives a refused watch no status code, only this text.
            let invalidToken = WatchCancelReason.refused(EtcdError.invalidAuthToken.status)
            if response.cancelReason == invalidToken { refused(call) }
            if response.created, !response.canceled { accepted(call) }
        case .ended(let call, .status(let status)) where status.code == .unauthenticated:
            refused(call)
        default: break
        }
    }

    func observe(_ execution: Execution, of call: Call) { accepted(call) }

    private func refused(_ call: Call) {
        lastRefusal = .now
        // Ignore a call that began before the last login, since it still carried the old token.
        guard call.began > lastLogin, !isReported else { return }
        pending = (pending?.time ?? .now, (pending?.count ?? 0) + 1, call.client)
    }

    private func accepted(_ call: Call) {
        isReported = false
        guard let pending, call.began > pending.time,
            call.client.mayContinue(pending.client, from: pending.time)
        else { return }
        journal.pass(.noNewLogin)
        self.pending = nil
    }

    func evaluate() {
        guard let pending, journal.isOverdue(since: pending.time) else { return }
        self.pending = nil
        let hasLoggedIn = lastLogin > pending.time
        if hasLoggedIn, pending.count < 3, lastLogin > lastRefusal {
            return journal.pass(.noNewLogin)
        }
        let evidence = [
            "At \(pending.time.text) a member refused its token; the number of refusals reached \(pending.count).",
            "It did not \(hasLoggedIn ? "use its new token" : "log in again") within \(journal.graceText).",
        ]
        journal.reportOmission(.noNewLogin, in: pending.client, evidence)
        isReported = true
    }
}
