// Repair.swift: what of this member's database is damaged, and how far its repair is.
// Belongs here: keeping that, and whom to ask next. Never here: what a member does about it (Replica+Corruption.swift).

package import Storage

/// What of the database is known to be wrong.
package enum Corruption: Equatable, Sendable {
    /// These pages do not match their checksums.
    case pages([UInt32])
    /// The database differs from the leader's in an unknown place.
    case everything

    func merged(with other: Corruption) -> Corruption {
        guard case .pages(let known) = self, case .pages(let more) = other else {
            return .everything
        }
        return .pages(known + more.filter { !known.contains($0) })
    }

    /// What an error of the store says about the database; nil if it says nothing.
    package init?(_ error: StorageError) {
        switch error {
        case .corruptPage(let page, _): self = .pages([page])
        case .corrupt: self = .everything
        case .tooLarge, .queueFull, .recovering, .changedInMemory, .busy, .disk, .incompatible,
            .sqlite, .unfinished, .occupied, .logDirectoryMismatch,
            .logDivergence:
            return nil
        }
    }
}

/// The way from damage to a whole database.
struct Repair {
    private(set) var corruption: Corruption?
    /// Nothing is applied any more, until a new start: what would be built on is damaged.
    private(set) var isStalled = false
    /// How often another member was asked for good copies since this process began.
    private(set) var attempts = 0
    private var nextAttempt = Tick(milliseconds: 0)

    /// Notes damage, which is due at once; false if it is known already.
    mutating func add(_ more: Corruption, now: Tick) -> Bool {
        let all = corruption?.merged(with: more) ?? more
        guard all != corruption else { return false }
        corruption = all
        nextAttempt = now
        return true
    }

    /// Nothing more can be applied.
    mutating func stall() { isStalled = true }

    /// What something has to be done about now; the next time is after a pause, in milliseconds.
    mutating func takeDue(now: Tick, pause: UInt64) -> Corruption? {
        guard let corruption, now >= nextAttempt else { return nil }
        nextAttempt = now.advanced(milliseconds: pause)
        return corruption
    }

    /// The member to ask next; they take turns.
    func source(among members: [UInt64]) -> UInt64? {
        members.isEmpty ? nil : members[attempts % members.count]
    }

    /// A member is being asked.
    ///
    /// Only what was begun counts: else the same one could be asked each time, and the next never.
    mutating func noteAttempt() { attempts += 1 }

    /// Pages are whole again; true if all that was damaged is.
    ///
    /// - Parameter remaining: pages that were found bad besides, and still are.
    mutating func markRepaired(_ pages: Set<UInt32>, remaining: [UInt32]) -> Bool {
        guard let corruption, case .pages(let all) = corruption.merged(with: .pages(remaining)) else {
            return false
        }
        let bad = all.filter { !pages.contains($0) }
        self.corruption = bad.isEmpty ? nil : .pages(bad)
        return bad.isEmpty
    }
}
