// ProgressChecker.swift: checks that a program's requests succeed again after a fault.
// Belongs here: reads and writes. Never here: watches and leases, which have stricter rules.

import SimulationShared

final class ProgressChecker: Checker {
    private let journal: Journal
    private var lastSuccess: (time: Moment, client: Client)?
    private var interruption: (time: Moment, isAwaited: Bool)?

    /// The faults since the last successful request.
    private var faults: [Fault] = []

    init(_ journal: Journal) { self.journal = journal }

    var expectations: [Expectation] {
        guard isAwaited else { return [] }
        return [
            Expectation(
                rule: .noProgress, action: "send another request", isOptional: faults.isEmpty)
        ]
    }

    /// A program with watches or leases may have no reason to read or write.
    private var isAwaited: Bool { interruption?.isAwaited == true && journal.test.features.isEmpty }

    /// Whether a request has succeeded shortly before the latest fault began, and none since.
    var isStalled: Bool {
        guard let interruption, interruption.isAwaited, let lastSuccess else { return false }
        return !faults.isEmpty && interruption.time.since(lastSuccess.time) < journal.grace
    }

    /// Expects another request, unless the program has asked for the fault, and may be waiting for its end.
    ///
    /// A program that stops after `token` breaks `no-new-login` instead.
    func interrupt(by fault: Fault) {
        interruption = (.now, !fault.isRequested && fault.kind != .token)
        faults.append(fault)
    }

    func forget() {
        lastSuccess = nil
        interruption = nil
        faults = []
    }

    func observe(_ observation: Observation) {}

    func observe(_ execution: Execution, of call: Call) {
        lastSuccess = (.now, call.client)
        guard let interruption, call.began > interruption.time else { return }
        while let fault = faults.popLast() { journal.pass(.noProgress, under: fault) }
        // Requests that succeed during a fault do not show that the program survives all of it.
        if !journal.isFaultActive { self.interruption = nil }
    }

    func evaluate() {
        guard isAwaited, let time = interruption?.time, journal.isOverdue(since: time) else {
            return
        }
        interruption = nil
        guard let lastSuccess else {
            return journal.leaveUndecided(.noProgress, "no read or write of the program succeeded")
        }
        let evidence = [
            "At \(lastSuccess.time.text) its last read or write succeeded.",
            "None followed within \(journal.graceText) with a healthy cluster.",
        ]
        journal.report(.noProgress, in: lastSuccess.client, evidence, isSuspicion: true)
    }
}
