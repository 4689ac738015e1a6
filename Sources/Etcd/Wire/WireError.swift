// WireError.swift: errors from decoding a protobuf message.
// Belongs here: encoding errors. Never here: errors in a request's meaning (ErrorMap.swift).
// Source: protobuf wire format, proto3. An error fails one request or stream, never the process.

/// A decoding error; `offset` is the byte offset in the top-level message.
package enum WireError: Error, Equatable, Sendable {
    /// The message ends inside a field.
    case truncated(offset: Int)
    /// A varint has more than ten bytes or does not fit in 64 bits.
    case varintOverflow(offset: Int)
    /// A field number is 0 or above 2^29 - 1.
    case badFieldNumber(offset: Int)
    /// A wire type that proto3 does not use: groups (3, 4) and the unassigned 6 and 7.
    case badWireType(offset: Int, wireType: UInt8)
    /// A known field has a wire type other than its declared one.
    case wrongWireType(field: UInt32, wireType: UInt8)
    /// A length prefix points past the end of its enclosing message.
    case badLength(offset: Int, length: UInt64)
    /// A string field holds bytes that are not UTF-8.
    case badUTF8(field: UInt32)
    /// Messages are nested deeper than `WireLimits.messageDepthMax`.
    case tooDeep(offset: Int)
    /// The message has more than `WireLimits.repeatedMessagesMax` repeated messages, or its parts are too large.
    case tooManyItems
    /// A field reappeared after other fields; only the conversion to JSON rejects this.
    case outOfOrder(field: UInt32)
    /// A frame or request is of a kind that the receiver does not know or expect, as from a newer member.
    case unknownKind(UInt64)
}

extension WireError: CustomStringConvertible {
    package var description: String {
        switch self {
        case .truncated(let offset):
            "message ends inside a field at byte \(offset)"
        case .varintOverflow(let offset):
            "varint overflow at byte \(offset)"
        case .badFieldNumber(let offset):
            "illegal field number at byte \(offset)"
        case .badWireType(let offset, let wireType):
            "illegal wire type \(wireType) at byte \(offset)"
        case .wrongWireType(let field, let wireType):
            "wrong wire type \(wireType) for field \(field)"
        case .badLength(let offset, let length):
            "length \(length) at byte \(offset) is past the end"
        case .badUTF8(let field):
            "field \(field) is not valid UTF-8"
        case .tooDeep(let offset):
            "messages nested too deep at byte \(offset)"
        case .tooManyItems:
            "too many repeated messages, or parts of one"
        case .outOfOrder(let field):
            "field \(field) is out of order"
        case .unknownKind(let kind):
            "unknown kind of request \(kind)"
        }
    }
}
