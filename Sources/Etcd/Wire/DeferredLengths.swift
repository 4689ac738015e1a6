// DeferredLengths.swift: a message under construction that has others in it, nested deeply perhaps.
// Belongs here: length prefixes that wait for the end. Never here: field numbers of messages.
// Source: protobuf encoding.

/// Wire bytes whose length prefixes are put in at the end, in one pass: messages may be nested deeply, and moving what
/// is inside for each would cost depth times size.
package struct DeferredLengths {
    /// All bytes but the length prefixes of messages.
    ///
    /// Fields are written here; what is inserted goes behind the beginning of the innermost open message.
    package var content: ProtoWriter
    /// For each message, in the order of their beginning: where its prefix goes, and its length.
    private var prefixes: [(position: Int, length: Int)] = []
    /// The messages that are open, with what `prefixBytes` was when they began.
    private var openMessages: [(index: Int, prefixBytes: Int)] = []
    private var prefixBytes = 0

    /// With room for `capacity` bytes and `messages` messages before it has to grow.
    package init(capacity: Int = 0, messages: Int = 0) {
        content = ProtoWriter(capacity: capacity)
        prefixes.reserveCapacity(messages)
    }

    /// How many bytes there are so far, without the prefixes of open messages.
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

    /// The complete bytes; empties this.
    ///
    /// - Parameter writePrefix: Writes fields that are known late, such as a header, in front of all others.
    package mutating func take(prepending writePrefix: (inout ProtoWriter) -> Void = { _ in }) -> [UInt8] {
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
