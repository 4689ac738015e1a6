// WireLimits.swift: the limits of the codec, each with its justification.
// Belongs here: limits of the encoding. Never here: limits of requests, such as max-txn-ops.
// Source: Rules.md T6, G12.

/// Bounds on the memory and stack that decoding a hostile message can take.
package enum WireLimits {
    /// The maximum nesting depth of transactions.
    ///
    /// Each level counts against max-txn-ops (rule T6), so at its default of 128 a deeper request is refused anyway.
    package static let nestedTxnsMax = 128

    /// The maximum nesting depth of messages: a TxnRequest and a RequestOp per transaction, plus the innermost request.
    package static let messageDepthMax = 2 * nestedTxnsMax + 2

    /// The maximum total number of repeated messages, such as compares and operations, in one message.
    ///
    /// An empty operation takes 2 bytes on the wire and about 100 decoded, so 2 MiB could decode to 100 MiB. This limit
    /// keeps the arrays below 16 MiB, and is far above any useful max-txn-ops.
    package static let repeatedMessagesMax = 65_536

    package static let varintBytesMax = 10

    /// The maximum field number that protobuf allows.
    package static let fieldNumberMax: UInt64 = 536_870_911

    /// Offsets into a message are stored in 32 bits.
    package static let messageBytesMax = Int(Int32.max)

    /// Capacity for the fields inserted before a response: a header (4 fields of 11 bytes, and a prefix) and a count.
    package static let insertedBytesExpected = 64
}
