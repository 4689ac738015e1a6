// World+Checks.swift: whose word ends a run, and what judges have to know of the world.
// Belongs here: asking the harness' checks. Elsewhere: World+Phases.swift (when all is judged). Never here: rules
// (Invariants.swift, Checkers/).

@testable import Member
@testable import Storage

/// Whose word ends a run.
public enum CheckScope: Sendable {
    /// Every rule of the simulator, and the checks of the harness.
    case all
    /// The same but for what clients saw: the history is not whole where some write past `ClientGroup.run`.
    case allButHistory
    /// The checks of the harness alone: so it shows whether they find a planted bug.
    case ownChecks
}

extension World {
    /// Lets the harness judge what members hold.
    func runHarnessChecks(_ contents: [FinalContent]) {
        for check in checks {
            if let found = check(self, contents) { conclude(with: found) }
        }
    }

    /// When the client learned what breaks a rule that is judged at the end; nil if no call did.
    func moment(of violation: Violation) -> Moment? {
        let moments = clients.history.operations.lazy
            .filter { violation.operations.contains($0.number) }
            .map { operation in
                switch operation.outcome {
                case .answered(let time, _), .refused(let time, _): time
                case .unknown: operation.invoked
                }
            }
        return moments.max().map { Moment(microseconds: $0) }
    }

    /// What can be read of members that may contradict each other, or be down.
    var readableContents: [FinalContent] {
        activeNodes.compactMap { node -> FinalContent? in
            do throws(StorageError) {
                return try node.process?.content()
            } catch {
                return nil
            }
        }
    }

    /// Notes what a member that has had a turn has begun to compact, if leaders do so by themselves.
    func noteCompaction(by process: MemberProcess) {
        guard setup.historyMilliseconds != nil else { return }
        // Refusals may go by the one, and of several batches in a turn only the other tells each.
        let begun = process.replica.tip?.executor.compacted ?? 0
        let published = process.store.pages.committedState.header.compactedRevision
        for revision in [begun, published] where revision > 0 {
            clients.noteCompaction(at: revision, on: process.node)
        }
    }

    /// Notes whether a member that has had a turn may refuse calls for want of space from now on.
    func noteShortage(of process: MemberProcess) {
        // All is on one thread, so no lock is taken.
        let isLogFull = process.store.log.prepareFull || process.store.log.writeFull
        if isLogFull || process.node.disk.faults.capacityBytes < 1 << 40 {
            shortage.ofSpace = shortage.ofSpace ?? now.microseconds
        }
        if isLogFull { shortage.ofLog = shortage.ofLog ?? now.microseconds }
    }
}
