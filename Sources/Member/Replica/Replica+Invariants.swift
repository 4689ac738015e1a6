// Replica+Invariants.swift: invariants checked after every turn, in release builds too.
// Belongs here: checks. Never here: anything that changes the replica.
// Source: Architecture.md, "Invariants", 1 and 3.

internal import Raft
internal import Storage

extension Replica {
    /// Traps if an invariant that must hold between turns is violated.
    func checkInvariants() {
        let published = status.published.applied
        let tip = pages.tipState.logIndex
        precondition(
            published <= node.commit,
            "published \(published.rawValue), committed \(node.commit.rawValue)")
        precondition(published <= tip, "published \(published.rawValue), tip \(tip.rawValue)")
        let leads = leadership != nil
        precondition(
            leads == (node.role == .leader), "\(leads ? "leads" : "follows") as \(node.role)")
        precondition(leads == (admission.follower == nil), "a member either leads or follows")
        guard let open = pipeline.indexes else { return }
        precondition(
            leads && open.upperBound <= node.last.index,
            "batch \(open.upperBound.rawValue) in flight, last \(node.last.index.rawValue)")
        precondition(
            published < open.lowerBound,
            "batch \(open.lowerBound.rawValue) has no response, published \(published.rawValue)")
    }
}
