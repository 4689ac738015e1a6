// World+Stop.swift: a process is stopped in good order, as before an upgrade.
// Belongs here: what a step may take. Never here: the order (MemberSteps.swift), how the store is closed (Node/).
// Source: Server/Node/ServerNode.swift, `leave`; ClientPorts.swift; Transport/Listener/HandlerRegistry.swift.

@testable import Member

extension World {
    /// What calls have to end in once no more are taken.
    private static let lastCallsMicroseconds: UInt64 = .seconds(2)

    /// Has a process take the steps of a stop, then ends it; `done` follows unless it ends otherwise.
    func stop(_ process: MemberProcess, _ done: @escaping () -> Void) {
        perform(StopStep.order[...], of: process, done)
    }

    private func perform(
        _ steps: ArraySlice<StopStep>, of process: MemberProcess, _ done: @escaping () -> Void
    ) {
        let next = { [self] in perform(steps.dropFirst(), of: process, done) }
        switch steps.first {
        case .transferLeadership:
            if process.leads, !process.status.readsLocally { process.add(.leave) }
            let timeout: UInt64 = .milliseconds(process.settings.electionTimeoutMilliseconds)
            wait(process, until: now.after(microseconds: timeout)) {
                !process.leads || process.status.readsLocally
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
        // The others are over at once.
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
    /// Whether it knows itself to be the leader.
    fileprivate var leads: Bool { status.leader == node.identity.memberID }
}
