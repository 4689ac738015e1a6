// JSONError.swift: errors from parsing a JSON body.
// Belongs here: the cases and their descriptions. Never here: HTTP statuses (Server/Gateway).
// The descriptions need not match etcd's: clients compare only the error strings of the services.

/// A JSON parse error; `offset` is the byte offset in the body.
package enum JSONError: Error, Equatable, Sendable {
    case truncated
    /// A syntax error.
    case unexpected(offset: Int, expected: String)
    /// Objects and arrays are nested deeper than `JSONLimits.depthMax`.
    case tooDeep(offset: Int)
    /// A string is not UTF-8, or has an unpaired surrogate.
    case badText(offset: Int)
    /// A known field has a value of the wrong type or out of range.
    case badValue(offset: Int, type: String, field: String)
    /// A field appears twice, possibly once under each of its two names.
    case duplicate(offset: Int, field: String)
    case oneofSetTwice(offset: Int, field: String)
    /// Extra data follows the message.
    case trailing(offset: Int)
    /// The message's repeated fields have more than `WireLimits.repeatedMessagesMax` elements in total.
    case tooManyItems
}

extension JSONError: CustomStringConvertible {
    package var description: String {
        switch self {
        case .truncated: "unexpected EOF"
        case .unexpected(let offset, let expected):
            "syntax error at byte \(offset): expected \(expected)"
        case .tooDeep(let offset): "nested too deep at byte \(offset)"
        case .badText(let offset): "invalid UTF-8 or escape in the text at byte \(offset)"
        case .badValue(let offset, let type, let field):
            "invalid value for \(type) field \(field) at byte \(offset)"
        case .duplicate(let offset, let field): "duplicate field \"\(field)\" at byte \(offset)"
        case .oneofSetTwice(let offset, let field):
            "\"\(field)\" at byte \(offset): another field of the same choice is already set"
        case .trailing(let offset): "unexpected data after the message at byte \(offset)"
        case .tooManyItems: "too many messages inside the message"
        }
    }
}
