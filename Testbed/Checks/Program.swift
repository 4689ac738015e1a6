// Program.swift: the program under test, with all of its processes, and the checks of its behavior.
// Belongs here: passing observations to the checkers. Never here: the rules (the checkers).

/// What the program still has to do before a rule is decided.
struct Expectation {
    let rule: Rule
    /// For example, "renew lease 7".
    let action: String
    /// Whether exiting is a correct reaction too.
    var isOptional = false
}

/// Checks one kind of behavior.
protocol Checker: AnyObject {
    /// Everything that the checker still waits for.
    var expectations: [Expectation] { get }

    func observe(_ observation: Observation)
    /// Called after `observe(_:)` for each response of the KV service.
    func observe(_ execution: Execution, of call: Call)
    /// Decides the expectations that are met or overdue.
    func evaluate()
    /// Drops all expectations, and what is known of watches, leases and locks.
    func forget()
}

final class Program {
    let watches: WatchChecker
    let leases: LeaseChecker
    let locks: LockChecker
    let retries: RetryChecker
    let updates: UpdateChecker
    let logins: LoginChecker
    let progress: ProgressChecker
    let storms: StormChecker
    let leaders: LeaderChecker
    let followed: FollowedKeys
    /// By the number of the copy, or 0.
    private(set) var views: [Int: ViewChecker] = [:]
    private let ruleCheckers: [any Checker]
    private let journal: Journal
    private var lastClient: Client?

    init(_ journal: Journal) {
        self.journal = journal
        watches = WatchChecker(journal)
        leases = LeaseChecker(journal)
        locks = LockChecker(journal)
        retries = RetryChecker(journal)
        updates = UpdateChecker(journal, watches)
        logins = LoginChecker(journal)
        progress = ProgressChecker(journal)
        storms = StormChecker(journal)
        leaders = LeaderChecker(journal)
        followed = FollowedKeys(journal)
        ruleCheckers = [
            watches, leases, locks, retries, updates, logins, progress, storms, leaders, followed,
        ]
    }

    private var checkers: [any Checker] { ruleCheckers + Array(views.values) }

    /// The checker of a copy's view, or of the only one; from now on, faults make changes that views can show.
    func view(of copy: Copy?) -> ViewChecker {
        if let view = views[copy?.number ?? 0] { return view }
        let view = ViewChecker(journal, followed) { [unowned self] in
            copy?.client ?? Client(pid: 0, command: "the program", lane: lastClient?.lane ?? -1)
        }
        views[copy?.number ?? 0] = view
        return view
    }

    /// Drops what is known of leases, locks and writes, since a copy that a fault stops cannot keep them up.
    func excuseCopies() {
        for checker: any Checker in [leases, locks, retries, updates, progress] { checker.forget() }
    }

    /// Whether no checker is still waiting for the program to act.
    var isSettled: Bool { checkers.allSatisfy { $0.expectations.isEmpty } }

    func observe(_ observation: Observation) {
        lastClient = observation.call.client
        for checker in checkers { checker.observe(observation) }
        guard case .response(let call, let message) = observation,
            let execution = Execution(call, response: message)
        else { return }
        for checker in checkers { checker.observe(execution, of: call) }
    }

    func evaluate() {
        for checker in checkers { checker.evaluate() }
    }

    /// Stops checking at the end of a test or of the run, and records each undecided check.
    func abandonChecks() {
        for checker in checkers {
            checker.evaluate()
            var rules: Set<Rule> = []
            for expectation in checker.expectations
            where !expectation.isOptional && rules.insert(expectation.rule).inserted {
                journal.leaveUndecided(
                    expectation.rule,
                    "the test ended before the program had to \(expectation.action)")
            }
            checker.forget()
        }
        views = views.filter { $0.value.outlastsTests }
    }
}
