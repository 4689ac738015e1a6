// RaftLiterals.swift: lets tests write members, indexes and terms as numbers.
// Belongs here: the conformances. Never here: anything that Sources needs, where a number must name its type.
// Source: Tests/RaftTests/TestNode.swift, which builds the same values by hand.

public import Raft

extension MemberID: ExpressibleByIntegerLiteral {
    public init(integerLiteral value: UInt64) { self.init(value) }
}
