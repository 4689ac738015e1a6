// Repair.swift: the known corruption in this member's database, and the progress of its repair.
// Belongs here: that state, and which peer to ask next. Never here: reacting to corruption (Replica+Corruption.swift).

internal import Etcd
internal import Raft
package import Storage

/// The part of the database that is known to be corrupt.
package enum Corruption: Equatable, Sendable {
    /// These pages do not match their checksums, or cannot be read.
    case pages([UInt32])
    /// No page of the database may be reused.
    case everything

    func merged(with other: Corruption) -> Corruption {
        guard case .pages(let known) = self, case .pages(let more) = other else {
            return .everything
        }
        return .pages(known + more.filter { !known.contains($0) })
    }

    /// The corruption that a storage error indicates; nil for other errors.
    package init?(_ error: StorageError) {
        switch error {
        case .corruptPage(let page, _), .unreadablePage(let page, _): self = .pages([page])
        case .corrupt: self = .everything
        case .tooLarge, .queueFull, .recovering, .changedInMemory, .busy, .disk, .incompatible,
            .sqlite, .unfinished, .occupied, .logDirectoryMismatch,
            .logDivergence:
            return nil
        }
    }
}

/// Whether the disk fails to read pages of the database.
package enum ReadErrors: UInt8, Sendable {
    case absent
    /// The pages may become readable again, as after an outage of a network volume.
    case recent
    /// The pages count as lost.
    case permanent
}

struct Repair {
    private(set) var corruption: Corruption?
    /// Whether wrong bytes were seen; otherwise `corruption` has only pages that the disk failed to read.
    private(set) var isProven = false
    /// Whether this member has stopped applying entries until it restarts, because an entry needs a corrupt page.
    private(set) var isStalled = false
    /// The number of repairs begun since the replica started.
    private(set) var attempts = 0
    private var nextAttempt = Tick(milliseconds: 0)
    /// The pages whose last read failed, each with the time of its first failure, oldest first.
    private var unreadable: [(page: UInt32, since: Tick)] = []

    private static let readOutageMillisecondsMax: UInt64 = 60_000

    /// Records corruption and makes a repair due immediately; returns false if it was already known.
    mutating func add(_ more: Corruption, isProven: Bool = true, now: Tick) -> Bool {
        let all = corruption?.merged(with: more) ?? more
        let unreadableCount = unreadable.count
        if case .pages(let pages) = more { noteReads(of: pages, haveFailed: !isProven, now: now) }
        guard all != corruption || isProven && !self.isProven || unreadable.count > unreadableCount
        else { return false }
        corruption = all
        if isProven { self.isProven = true }
        nextAttempt = now
        return true
    }

    private mutating func noteReads(of pages: [UInt32], haveFailed: Bool, now: Tick) {
        guard haveFailed else { return unreadable.removeAll { pages.contains($0.page) } }
        for page in pages where !unreadable.contains(where: { $0.page == page }) {
            unreadable.append((page, now))
        }
    }

    func readErrors(at now: Tick) -> ReadErrors {
        guard let oldest = unreadable.first else { return .absent }
        return now.since(oldest.since) < Self.readOutageMillisecondsMax ? .recent : .permanent
    }

    mutating func stall() { isStalled = true }

    /// Returns the corruption if a repair is due, and schedules the next attempt `pause` milliseconds later.
    mutating func takeDue(now: Tick, pause: UInt64) -> Corruption? {
        guard let corruption, now >= nextAttempt else { return nil }
        nextAttempt = now.advanced(milliseconds: pause)
        return corruption
    }

    /// The member to ask next, in round-robin order.
    func source(among members: [MemberID]) -> MemberID? {
        members.isEmpty ? nil : members[attempts % members.count]
    }

    /// Advances the round-robin; call this only if a repair started.
    ///
    /// If attempts that could not start counted too, the same member might be skipped in every round.
    mutating func noteAttempt() { attempts += 1 }

    /// Records repaired pages; returns true if no corruption remains.
    ///
    /// - Parameter remaining: further corrupt pages that were found and not repaired.
    mutating func markRepaired(_ pages: Set<UInt32>, remaining: [UInt32]) -> Bool {
        unreadable.removeAll { pages.contains($0.page) }
        guard let corruption, case .pages(let all) = corruption.merged(with: .pages(remaining))
        else {
            return false
        }
        let bad = all.filter { !pages.contains($0) }
        self.corruption = bad.isEmpty ? nil : .pages(bad)
        if bad.isEmpty { isProven = false }
        return bad.isEmpty
    }
}
