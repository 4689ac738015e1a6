// Injector+Failover.swift: keeps a member out of service until a program with several endpoints has recovered.
// Belongs here: that wait, and the rule `no-failover`. Never here: the faults (Injector+Members.swift).

import SimulationShared

extension Injector {
    /// The processes that a member serves, or else the one whose request has triggered the fault.
    func clients(of member: Member, for fault: Fault) -> [Client] {
        let connected = connections(to: member).map { $0.client }
        return connected.isEmpty ? [fault.call?.client].compactMap { $0 } : connected
    }

    /// Waits until the program has recovered on the other members, if all these processes know one.
    func awaitFailover(of clients: [Client], from member: Member, _ fault: Fault) async throws {
        guard fault.duration == nil, let client = clients.first, !journal.hasFinding(under: fault),
            scenario.hasAllEndpoints || clients.allSatisfy({ $0.memberIndexes.count > 1 })
        else { return }
        let began = Moment.now
        // A program with a watch or a lease may have no reason to read or write.
        var isStalled: Bool {
            program.progress.isStalled && liveWatches.isEmpty && program.leases.current.isEmpty
        }
        // A renewal is late only once the lease's TTL has passed.
        try await wait(atMost: LeaseChecker.gracePeriodsMax * journal.grace) {
            program.evaluate()
            let isLate = !lateness.isEmpty || isStalled
            return isLate ? began.age > journal.grace : program.leases.interrupted.isEmpty
        }
        let late = lateness
        guard !late.isEmpty || isStalled else {
            if fault.isJudged, program.leases.interrupted.isEmpty { journal.pass(.noFailover) }
            return
        }
        let evidence =
            [
                "From \(fault.began.text), \(member.name) could not serve, but the other members could."
            ]
            + (late.isEmpty ? ["None of its reads and writes succeeded."] : late)
            + ["It had not recovered at \(Moment.now.text), when \(member.name) returned."]
        // A program that never recovers has broken another rule.
        fault.fallbackFinding = Finding(
            rule: .noFailover, client: client, evidence: evidence, isSuspicion: late.isEmpty,
            fault: fault)
    }

    /// The evidence that the program has not recovered.
    private var lateness: [String] {
        program.watches.stuckWatches.first?.evidence
            ?? program.leases.interrupted.first { $0.isPastTTL }?.history
            ?? program.views.values.compactMap { $0.lateness }.suffix(1)
    }
}
