// Feature.swift: the parts of etcd's API whose use a scenario with `coverage on` has to test.
// Belongs here: the rules that test each. Never here: noticing their use (the checkers).

enum Feature: String, CaseIterable {
    case watches, leases, locks

    /// At least one of these rules has to be decided.
    var rules: [Rule] {
        switch self {
        case .watches: [.watchNotResumed, .watchGap]
        case .leases: [.renewalStopped, .deadLeaseUsed, .leaseNotReplaced]
        case .locks: [.writeWithoutLock]
        }
    }
}
