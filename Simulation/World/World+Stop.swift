// World+Stop.swift: simulates the graceful shutdown of a process, as before an upgrade.
// Belongs here: the timeout of each step. Never here: the order (MemberSteps.swift), closing the store (Node/).
// Source: Server/Node/ServerNode.swift; ClientPorts.swift; Transport/Listener/HandlerRegistry.swift.

@testable import Member

extension World {
    /// The grace period for in-flight calls after the process stops accepting new ones.
    private static let lastCallsMicroseconds: UInt64 = .seconds(2)

    /// Shuts a process down gracefully; `done` is not called if the process dies first.
    func stop(_ process: MemberProcess, _ done: @escaping () -> Void) {
        perform(StopStep.order[...], of: process, done)
    }

    private func perform(
        _ steps: ArraySlice<StopStep>, of process: MemberProcess, _ done: @escaping () -> Void
    ) {
        let next = { [self] in perform(steps.dropFirst(), of: process, done) }
        switch steps.first {
        case .transferLeadership:
            if process.leads, !process.status.raft.leadsAsSoleVoter { process.add(.leave) }
            let timeout: UInt64 = .milliseconds(process.settings.electionTimeoutMilliseconds)
            wait(process, until: now.after(microseconds: timeout)) {
                !process.leads || process.status.raft.leadsAsSoleVoter
            } then: {
                next()
            }
        case .endCalls:
            process.acceptsCalls = false
            clients.endStreams(on: process)
            wait(process, until: now.after(microseconds: Self.lastCallsMicroseconds)) { [self] in
                !clients.hasCalls(on: process)
            } then: {
                next()
            }
        // The remaining steps take no virtual time.
        case .endTurns, .disconnect, .checkpoint, .sealLog, nil:
            end(process.node, .stopped)
            done()
        }
    }

    private func wait(
        _ process: MemberProcess, until end: Moment, for isDone: @escaping () -> Bool,
        then next: @escaping () -> Void
    ) {
        guard now < end, !isDone() else { return next() }
        process.after(microseconds: .milliseconds(1)) { [self] process in
            wait(process, until: end, for: isDone, then: next)
        }
    }
}

extension MemberProcess {
    fileprivate var leads: Bool { status.raft.leader == node.identity.member }
}
