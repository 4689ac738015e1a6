// World+Checks.swift: selects which checks can fail a run, and collects the facts that checkers need.
// Belongs here: running the harness's checks. Elsewhere: World+Phases.swift (when checks run). Never here: the rules
// (Invariants.swift, Checkers/).

@testable import Member
@testable import Storage

/// The set of checks that can fail a run.
public enum CheckScope: Sendable {
    /// Every rule of the simulator, and the checks of the harness.
    case all
    /// Every check except those of the client history, which is incomplete if writes bypass `ClientGroup.run`.
    case allButHistory
    /// Only the harness's checks, to test whether they detect a planted bug.
    case ownChecks
}

extension World {
    /// Runs the harness's checks on the members' final contents.
    func runHarnessChecks(_ contents: [FinalContent]) {
        for check in checks {
            if let found = check(self, contents) { conclude(with: found) }
        }
    }

    /// Returns when the last operation involved in a violation completed; nil if no operation is involved.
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

    /// The contents of the members that are running and readable, even if they disagree.
    var readableContents: [FinalContent] {
        activeNodes.compactMap { node -> FinalContent? in
            do throws(StorageError) {
                return try node.process?.content()
            } catch {
                return nil
            }
        }
    }

    /// Records the automatic compactions that a member has started; called after each of its turns.
    func noteCompaction(by process: MemberProcess) {
        guard setup.historyMilliseconds != nil else { return }
        // Record the tip's compacted revision, because the leader may already refuse requests based on it. Record the
        // published revision too: this runs once per turn, so it misses the tip's values between a turn's batches.
        let begun = process.replica.tip?.executor.compacted ?? 0
        let published = process.store.pages.committedState.header.compactedRevision
        for revision in [begun, published] where revision > 0 {
            clients.noteCompaction(at: revision, on: process.node)
        }
    }

    /// Records when a member may first refuse requests for lack of space; called after each of its turns.
    func noteShortage(of process: MemberProcess) {
        // Reading the log writer's state needs no lock, because the simulation is single-threaded.
        let isLogFull = process.store.log.segments.isFull
        if isLogFull || process.node.disk.faults.capacityBytes < 1 << 40 {
            shortage.ofSpace = shortage.ofSpace ?? now.microseconds
        }
        if isLogFull { shortage.ofLog = shortage.ofLog ?? now.microseconds }
    }
}
