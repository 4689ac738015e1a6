// MemberID.swift: the identifier of a member.
// Belongs here: the type. Never here: addresses (Transport), quorums (Quorum/).
// Source: Raft paper §5.2.

/// The ID of a cluster member; never reused for another member.
public struct MemberID: Hashable, Comparable, Sendable {
    /// The number as it is stored and sent.
    public let rawValue: UInt64

    /// Makes an ID from its stored number.
    public init(_ rawValue: UInt64) { self.rawValue = rawValue }

    /// Orders IDs numerically, so that members are always visited in the same order.
    public static func < (left: MemberID, right: MemberID) -> Bool {
        left.rawValue < right.rawValue
    }
}
