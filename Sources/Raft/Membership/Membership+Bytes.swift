// Membership+Bytes.swift: the encoding of a configuration and of a membership entry's payload.
// Belongs here: the layout. Never here: valid transitions (Membership+Change.swift).
//
//   configuration   offset 0   version, 1
//                   then for voters, outgoing, learners, learnersNext in turn:
//                   1 byte     member count
//                   8 bytes    each, little-endian, ascending
//   entry payload   4 bytes    length of the configuration, little-endian
//                   then       the configuration
//                   then       the caller's opaque bytes

extension Membership {
    private static let version: UInt8 = 1
    private static let lengthBytes = 4

    /// The configuration as bytes.
    ///
    /// - Precondition: `problem` is nil.
    public var encoded: [UInt8] {
        precondition(members.count <= Membership.membersMax, "\(members.count) members")
        var bytes = [Membership.version]
        for list in [voters, outgoing, learners, learnersNext] {
            bytes.append(UInt8(list.count))
            for member in list {
                for shift in 0..<8 {
                    bytes.append(UInt8(truncatingIfNeeded: member.rawValue >> (8 * UInt64(shift))))
                }
            }
        }
        return bytes
    }

    /// Decodes `encoded`; nil unless the bytes are exactly one well-formed configuration.
    public init?(decoding bytes: [UInt8]) { self.init(decoding: bytes[...]) }

    private init?(decoding bytes: ArraySlice<UInt8>) {
        guard bytes.first == Membership.version else { return nil }
        var rest = bytes.dropFirst()
        var lists: [[MemberID]] = []
        for _ in 0..<4 {
            guard let list = Membership.takeList(from: &rest) else { return nil }
            lists.append(list)
        }
        guard rest.isEmpty else { return nil }
        self.init(voters: [])
        voters = lists[0]
        outgoing = lists[1]
        learners = lists[2]
        learnersNext = lists[3]
        guard problem == nil else { return nil }
    }

    private static func takeList(from rest: inout ArraySlice<UInt8>) -> [MemberID]? {
        guard let count = rest.popFirst(), Int(count) <= membersMax, rest.count >= Int(count) * 8
        else { return nil }
        var list: [MemberID] = []
        for _ in 0..<count {
            var number: UInt64 = 0
            for shift in 0..<8 { number |= UInt64(rest.removeFirst()) << (8 * UInt64(shift)) }
            list.append(MemberID(number))
        }
        return list
    }

    /// The payload of a membership entry: this configuration and the caller's own bytes.
    public func payload(with rest: [UInt8]) -> [UInt8] {
        let encodedMembership = encoded
        var bytes: [UInt8] = []
        bytes.reserveCapacity(Membership.lengthBytes + encodedMembership.count + rest.count)
        for shift in 0..<Membership.lengthBytes {
            bytes.append(UInt8(truncatingIfNeeded: encodedMembership.count >> (8 * shift)))
        }
        return bytes + encodedMembership + rest
    }

    /// Splits a membership entry's payload into its configuration and the offset of the caller's bytes; nil if invalid.
    public static func split(_ payload: [UInt8]) -> (membership: Membership, restStart: Int)? {
        guard payload.count >= lengthBytes else { return nil }
        var length = 0
        for shift in 0..<lengthBytes { length |= Int(payload[shift]) << (8 * shift) }
        guard length <= payload.count - lengthBytes else { return nil }
        let end = lengthBytes + length
        guard let membership = Membership(decoding: payload[lengthBytes..<end]) else { return nil }
        return (membership, end)
    }
}
