// Client.swift: one process that uses the cluster, and the checks of its behavior.
// Belongs here: passing observations to the checkers. Never here: the rules (the checkers).

import Glibc

/// Checks one kind of behavior of one client.
protocol Checker: AnyObject {
    /// What the client still has to do, such as "resume a watch"; nil if nothing.
    var expectation: String? { get }

    func observe(_ observation: Observation)
    /// Called after `observe(_:)` for each response of the KV service.
    func observe(_ execution: Execution, of call: Call)
    /// Reports the expectations that the client has not met in time.
    func evaluate()
    /// Drops all expectations, and what is known of watches, leases and locks.
    func forget()
}

final class Client {
    let pid: pid_t
    let name: String
    let lane: Int
    let watches: WatchChecker
    let leases: LeaseChecker
    let locks: LockChecker
    let retries: RetryChecker
    let logins: LoginChecker
    let reporter: Reporter
    private let checkers: [any Checker]

    init(pid: pid_t, _ journal: Journal) {
        self.pid = pid
        name = ProcessEntry(pid).map { "\(printable($0.name))[\(pid)]" } ?? "the program"
        lane = journal.addLane(name)
        reporter = Reporter(client: name, lane: lane, journal: journal)
        (watches, leases) = (WatchChecker(reporter), LeaseChecker(reporter))
        (locks, retries) = (LockChecker(reporter), RetryChecker(reporter))
        logins = LoginChecker(reporter)
        checkers = [watches, leases, locks, retries, logins]
    }

    var isAlive: Bool { pid == 0 || ProcessEntry(pid) != nil }
    /// The first action that a checker still expects from the client; nil if there is none.
    var expectation: String? { checkers.lazy.compactMap { $0.expectation }.first }

    func observe(_ observation: Observation) {
        for checker in checkers { checker.observe(observation) }
        guard case .response(let call, let message) = observation,
            let execution = Execution(call, response: message)
        else { return }
        for checker in checkers { checker.observe(execution, of: call) }
    }

    func evaluate() {
        for checker in checkers { checker.evaluate() }
    }

    /// Stops checking a client that has finished, and adds a remark for each undecided check.
    func abandonChecks() {
        for checker in checkers {
            checker.evaluate()
            if let expectation = checker.expectation {
                reporter.journal.addRemark(
                    "Not judged: \(name) finished before it had to \(expectation).")
            }
            checker.forget()
        }
    }
}

/// Adds the findings of one client's checkers to the journal.
struct Reporter {
    let client: String
    let lane: Int
    let journal: Journal

    func report(_ rule: Rule, _ evidence: [String], isSuspicion: Bool = false) {
        journal.add(
            Finding(
                rule: rule, client: client, lane: lane, evidence: evidence,
                isSuspicion: isSuspicion, fault: journal.latestFault))
    }
}
