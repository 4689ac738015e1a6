// DeferredLengths.swift: encodes deeply nested protobuf messages in linear time.
// Belongs here: deferred length prefixes. Never here: field numbers of messages.
// Source: protobuf encoding.

/// An encoder that inserts all length prefixes in one final pass, avoiding a copy per nesting level.
package struct DeferredLengths {
    /// The encoded bytes without length prefixes; never insert bytes before a position that `prefixes` records.
    package var content: ProtoWriter
    /// The position and value of each message's length prefix, in the order in which the messages were opened.
    private var prefixes: [(position: Int, length: Int)] = []
    /// The stack of open messages, each with the value of `prefixBytes` when it was opened.
    private var openMessages: [(index: Int, prefixBytes: Int)] = []
    private var prefixBytes = 0

    package init(capacity: Int = 0, messages: Int = 0) {
        content = ProtoWriter(capacity: capacity)
        prefixes.reserveCapacity(messages)
    }

    /// The encoded size so far, excluding the prefixes of open messages.
    package var count: Int { content.count + prefixBytes }

    /// Begins an embedded message; everything until `close` becomes its content.
    package mutating func open(_ field: Int) {
        content.tag(field, .lengthDelimited)
        openMessages.append((prefixes.count, prefixBytes))
        prefixes.append((content.count, 0))
    }

    /// Ends the innermost open message.
    package mutating func close() {
        guard let (index, prefixBytesAtOpen) = openMessages.popLast() else {
            preconditionFailure("no message is open")
        }
        let length = content.count - prefixes[index].position + prefixBytes - prefixBytesAtOpen
        prefixes[index].length = length
        prefixBytes += WireSize.varint(UInt64(length))
    }

    /// Returns the complete encoding and resets the encoder.
    ///
    /// - Parameter writePrefix: writes fields that are known late, such as a header, before all other fields.
    package mutating func take(prepending writePrefix: (inout ProtoWriter) -> Void = { _ in })
        -> [UInt8]
    {
        precondition(openMessages.isEmpty, "\(openMessages.count) messages are open")
        var output = ProtoWriter(capacity: count + WireLimits.insertedBytesExpected)
        writePrefix(&output)
        let body = content.take()
        var copied = 0
        for (position, length) in prefixes {
            output.append(encoded: body[copied..<position])
            output.varint(UInt64(length))
            copied = position
        }
        output.append(encoded: body[copied...])
        prefixes.removeAll(keepingCapacity: true)
        prefixBytes = 0
        return output.take()
    }
}
