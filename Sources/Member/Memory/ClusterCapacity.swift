// ClusterCapacity.swift: the memory limits and the free disk space that members announce to each other.
// Belongs here: keeping them, and finding the smallest. Never here: what is limited by them (Replica+Batch.swift).
// Source: Memory.md, "Members with different limits".

internal import Raft

/// A member's announced memory limit and free disk space; 0 means unknown, as for an older release.
struct MemberCapacity: Hashable, Sendable {
    var memoryMebibytes: UInt32 = 0
    /// The free disk space in MiB, plus one so that 0 can mean unknown.
    var diskMebibytes: UInt32 = 0

    var freeDiskBytes: UInt64? { diskMebibytes == 0 ? nil : UInt64(diskMebibytes - 1) << 20 }
}

extension MemberCapacity {
    init(_ budget: MemoryBudget, freeDiskBytes: UInt64?) {
        self.init(
            memoryMebibytes: UInt32(budget.limitBytes >> 20),
            diskMebibytes: freeDiskBytes.map { UInt32(clamping: $0 >> 20 + 1) } ?? 0)
    }
}

/// The last capacity that each peer announced, including peers that are down, which must later apply every batch.
struct ClusterCapacity {
    private let own: MemoryBudget
    private var members: [(id: MemberID, capacity: MemberCapacity)] = []
    /// The smallest known budget among the members; batches are limited by it, so that every member can apply them.
    private(set) var budget: MemoryBudget
    /// The member whose budget that is; nil for this member.
    private(set) var smallestPeer: MemberID?

    init(_ own: MemoryBudget) {
        self.own = own
        budget = own
    }

    /// Notes an announcement, and forgets those of removed members.
    mutating func note(_ capacity: MemberCapacity, of id: MemberID, among current: [MemberID]) {
        members.removeAll { $0.id == id }
        members.append((id, capacity))
        keepOnly(current)
    }

    mutating func keepOnly(_ current: [MemberID]) {
        members.removeAll { !current.contains($0.id) }
        var limitBytes = own.limitBytes
        for (_, capacity) in members where capacity.memoryMebibytes > 0 {
            limitBytes = min(limitBytes, Int(capacity.memoryMebibytes) << 20)
        }
        // Announcements are in whole MiB and arrive in any order, neither of which should decide between equal limits.
        let smallest = members.filter { $0.capacity.memoryMebibytes == limitBytes >> 20 }
        smallestPeer = limitBytes >> 20 < own.limitBytes >> 20 ? smallest.map(\.id).min() : nil
        budget = MemoryBudget(limitBytes: limitBytes)
    }

    /// Whether a member is known to have less than `diskBytes` of free disk space.
    func lacks(diskBytes: UInt64, _ id: MemberID) -> Bool {
        members.first { $0.id == id }?.capacity.freeDiskBytes.map { $0 < diskBytes } ?? false
    }
}
