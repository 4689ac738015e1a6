// WatchChecker+Diagnosis.swift: decides whether a program has learned of a change, and if not, why.
// Belongs here: the decisions and their evidence. Never here: following calls (WatchChecker.swift).

import Etcd
import SimulationShared

extension WatchChecker {
    private func readTimes(of change: Change) -> [Moment] {
        reads.filter { $0.key.contains(change.key) }.values.joined()
            .filter { $0.revision >= change.revision && change.concerns($0.client) }.map { $0.time }
    }

    func isLearned(_ change: Change) -> Bool {
        !readTimes(of: change).isEmpty
            || watches.contains {
                $0.hasDelivered(change.key, at: change.revision) && change.concerns($0.call.client)
            }
    }

    /// The watch that a change was made for, followed by the watches that replaced it.
    private func lineage(_ change: Change) -> [Watch] {
        let first = change.watch
        return [first]
            + watches.filter {
                $0.created > first.created && $0.bounds.contains(change.key)
                    && (first.isBroken || $0.bounds == first.bounds)
                    && change.concerns($0.call.client)
            }
    }

    func hasMetCompaction(_ change: Change) -> Bool {
        lineage(change).contains { $0.end?.cause == .compacted }
    }

    /// Whether a watch starts above every revision seen since a restore, which a lagging member cannot explain.
    private func waitsForLostRevision(_ watch: Watch) -> Bool {
        guard firstLost != nil, watch.end == nil, watch.startsInFuture else { return false }
        let seen =
            reads.values.joined().map { $0.revision }
            + watches.filter { !$0.startsInFuture }.map { $0.delivered }
        return watch.delivered < watch.start && seen.allSatisfy { $0 < watch.start - 1 }
    }

    /// Whether the client has learned of the change, and will also learn of the next one.
    func hasRecovered(from change: Change) -> Bool {
        guard isLearned(change) else { return false }
        // A program that keeps reading the key has switched to polling.
        let times = readTimes(of: change)
        if let time = times.max(), time.since(change.time) > journal.grace / 2,
            !journal.wasDisturbed(since: time),
            times.count > 2
        {
            return true
        }
        // A candidate watches the holder's key only until a read shows that the lock is free.
        if journal.test.isLock(change.watch.bounds) {
            return true
        }
        return lineage(change).last.map { !$0.isBroken && !waitsForLostRevision($0) } ?? true
    }

    func diagnose(_ change: Change) {
        let all = lineage(change)
        let first = change.watch
        let last = all.last ?? first
        let begin = [change.view?.text ?? first.text, change.text]
        let unread = "It did not read the key within \(journal.graceText)."
        func report(_ rule: Rule, _ evidence: [String]) {
            // A read of one key may have nothing to do with a watch of many.
            journal.report(
                rule, in: last.call.client, begin + evidence,
                isSuspicion: change.view?.bounds.covers(first.bounds) == false, under: change.fault)
        }
        if !isLearned(change), let next = all.first(where: { $0.start > change.revision }) {
            if next.startsInFuture {
                let behind = "The cluster was then only at revision \(next.headerRevision)."
                report(.futureRevision, [next.text, behind, unread])
            } else if let refused = all.first(where: { $0.end?.cause == .compacted }) {
                report(.noListAfterCompaction, [refused.text, next.text, unread])
            } else if let firstLost, next.hasStartRevision, next.start > firstLost {
                journal.leaveUndecided(
                    .futureRevision,
                    "the restored cluster had reached revision \(next.start - 1) again, "
                        + "so the program could not detect the restore")
            } else {
                report(.watchGap, [next.text, unread])
            }
        } else if !isLearned(change), last.end?.cause == .compacted {
            journal.reportOmission(
                .noListAfterCompaction, in: last.call.client, begin + [last.text, unread],
                isSuspicion: journal.test.isLock(last.bounds))
        } else if waitsForLostRevision(last) {
            let end =
                "It read the key, but kept that watch, although the cluster was at revision \(last.headerRevision)."
            report(.futureRevision, [last.text, end])
        } else if last.isBroken || last.end != nil && last.bounds.end != .single {
            var end = [
                "After \(journal.graceText) with a healthy cluster, it had no watch of the key."
            ]
            if let time = readTimes(of: change).max() {
                end.append(
                    "It did read the key at \(time.text); if it is only slow, raise --grace.")
            }
            // The client may have canceled the watch while disconnected, so a move to other keys is only a suspicion.
            let known = Set(watches.filter { $0.created <= change.time }.map { $0.bounds })
            let other = watches.first { !known.contains($0.bounds) }
            if let other {
                end.append("It may have finished with it, and moved on to \(other.bounds.text).")
            }
            journal.reportOmission(
                .watchNotResumed, in: last.call.client,
                begin + (last === first ? [] : [last.text]) + end,
                isSuspicion: other != nil || !last.isBroken
                    || last.bounds.end == .single && isLearned(change))
        } else {
            journal.leaveUndecided(
                Self.rule(testedBy: change), "no watch delivered the change to \(change.key.text)")
        }
    }

    /// For each change that the program has not learned of, the newest watch that should deliver it, with evidence.
    var stuckWatches: [(watch: Watch, evidence: [String])] {
        changes.filter { !isLearned($0) }.map { change in
            let watch = lineage(change).last ?? change.watch
            return (
                watch,
                [change.watch.text, change.text] + (watch === change.watch ? [] : [watch.text])
            )
        }
    }
}
