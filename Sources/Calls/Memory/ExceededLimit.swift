// ExceededLimit.swift: which limit caused the refusal of a write, and whose limit that is.
// Belongs here: the limits' names, and their description. Never here: finding the limit (Replica+Refusal.swift).
// Why: the leader refuses writes for its own limits and for those of the smallest member, but only the member that
// received the call knows the client. The error's text must stay etcd's, so the limit travels beside it.

/// The limit behind a refusal by the replica.
package struct ExceededLimit: Hashable, Sendable {
    /// The numbers are sent between members, and are never reused.
    package enum Kind: UInt8, Sendable {
        /// The leader's release names no limit, or one that this release does not know.
        case unnamed = 0
        case requestQueue, responseQueue, processorTime, requestBytes, reads, changes, responseBytes
        case batchBytes, leases, authBytes, authCount, alarms
    }

    /// The member whose limit it is; 0 stands for the leader.
    package var member: UInt64
    /// That member's memory limit, if the exceeded limit is a share of it; otherwise 0.
    package var memoryMebibytes: UInt32
    package var kind: Kind

    package init(_ kind: Kind, of member: UInt64 = 0, memoryMebibytes: UInt32 = 0) {
        self.kind = kind
        self.member = member
        self.memoryMebibytes = memoryMebibytes
    }

    /// Makes a limit from the numbers in a message of another member.
    package init(kindNumber: UInt64, member: UInt64, memoryMebibytes: UInt64) {
        self.init(
            Kind(rawValue: UInt8(clamping: kindNumber)) ?? .unnamed, of: member,
            memoryMebibytes: UInt32(clamping: memoryMebibytes))
    }

    /// Whether a higher memory limit of `member` would raise this limit.
    package var dependsOnMemory: Bool { memoryMebibytes > 0 || kind == .responseQueue }

    /// The limit's name, for logs and findings.
    package var text: String {
        switch kind {
        case .unnamed: "a limit that the leader does not name"
        case .requestQueue: "the limit on waiting requests"
        case .responseQueue: "the limit on waiting responses"
        case .processorTime: "the limit on CPU time per request"
        case .requestBytes: "the limit on the size of a forwarded request"
        case .reads: "the limit on keys read per transaction"
        case .changes: "the limit on changes per request"
        case .responseBytes: "the limit on the size of a response"
        case .batchBytes: "the limit on the size of a batch"
        case .leases: "the limit on leases"
        case .authBytes: "the limit on the size of users and roles"
        case .authCount: "the limit on the number of users, roles or permissions"
        case .alarms: "the limit on alarms"
        }
    }
}
