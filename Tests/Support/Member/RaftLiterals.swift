// RaftLiterals.swift: lets tests write members, indexes and terms as numbers.
// Belongs here: the conformances. Never here: anything that Sources needs, where a number must name its type.
// Source: Raft paper §5.1 to §5.3.

public import Raft

extension MemberID: ExpressibleByIntegerLiteral {
    /// Makes the value from its number.
    public init(integerLiteral value: UInt64) { self.init(value) }
}

extension LogIndex: ExpressibleByIntegerLiteral {
    /// Makes the value from its number.
    public init(integerLiteral value: UInt64) { self.init(value) }
}

extension Term: ExpressibleByIntegerLiteral {
    /// Makes the value from its number.
    public init(integerLiteral value: UInt64) { self.init(value) }
}

extension ReadRound: ExpressibleByIntegerLiteral {
    /// Makes the value from its number.
    public init(integerLiteral value: UInt64) { self.init(value) }
}
