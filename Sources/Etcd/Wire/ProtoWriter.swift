// ProtoWriter.swift: appends protobuf fields to a growing byte array.
// Belongs here: the wire format. Never here: field numbers of messages.
// Source: protobuf encoding, proto3: a field with its default value is left out.

package struct ProtoWriter: Sendable {
    package private(set) var bytes: [UInt8] = []
    /// The number of open embedded messages; they must be closed innermost first.
    private var openMessages = 0

    /// A placeholder for a length prefix that is filled in when its message is complete.
    package struct OpenMessage: Sendable {
        /// The offset of the length prefix.
        fileprivate let start: Int
        /// The number of bytes reserved for the length prefix.
        fileprivate let prefixBytes: Int
        /// The nesting depth, counting this message.
        fileprivate let level: Int
    }

    package init() {}

    package init(capacity: Int) {
        bytes.reserveCapacity(capacity)
    }

    package var count: Int { bytes.count }

    /// Returns the bytes and leaves the writer empty.
    package mutating func take() -> [UInt8] {
        precondition(openMessages == 0, "\(openMessages) messages are still open")
        let taken = bytes
        bytes = []
        return taken
    }

    /// Empties the writer and keeps its storage for the next message.
    package mutating func removeAll() {
        openMessages = 0
        bytes.removeAll(keepingCapacity: true)
    }

    /// Appends exactly `size` bytes, written by `body` straight into the array's storage.
    @inline(__always)
    package mutating func append(exactly size: Int, _ body: (inout WireCursor) -> Void) {
        bytes.append(addingCapacity: size) { (span: inout OutputSpan<UInt8>) in
            span.withUnsafeMutableBufferPointer { buffer, initialized in
                guard let base = buffer.baseAddress else { return }
                var cursor = WireCursor(base, limit: buffer.count)
                body(&cursor)
                let written = cursor.position
                precondition(written == size, "wrote \(written) bytes of \(size)")
                initialized = written
            }
        }
    }

    /// Appends bytes that are already in wire format.
    package mutating func append(encoded part: [UInt8]) {
        bytes.append(contentsOf: part)
    }

    /// Appends bytes that are already in wire format.
    package mutating func append(encoded part: ArraySlice<UInt8>) {
        bytes.append(contentsOf: part)
    }

    /// Appends only a tag; the caller writes the value.
    package mutating func tag(_ field: Int, _ type: WireType) {
        append(exactly: WireSize.tag(field)) { $0.tag(field, type) }
    }

    /// Appends a varint without a tag, such as a length.
    package mutating func varint(_ value: UInt64) {
        append(exactly: WireSize.varint(value)) { $0.varint(value) }
    }

    // MARK: fields

    package mutating func uint64(_ field: Int, _ value: UInt64, keepsDefault: Bool = false) {
        guard value != 0 || keepsDefault else { return }
        append(exactly: WireSize.tag(field) + WireSize.varint(value)) { cursor in
            cursor.tag(field, .varint)
            cursor.varint(value)
        }
    }

    package mutating func int64(_ field: Int, _ value: Int64, keepsDefault: Bool = false) {
        uint64(field, UInt64(bitPattern: value), keepsDefault: keepsDefault)
    }

    /// Writes an int32 or enum; protobuf requires negative values to be sign-extended to ten bytes.
    package mutating func int32(_ field: Int, _ value: Int32) {
        int64(field, Int64(value))
    }

    package mutating func bool(_ field: Int, _ value: Bool) {
        uint64(field, value ? 1 : 0)
    }

    package mutating func bytes(_ field: Int, _ value: Bytes, keepsDefault: Bool = false) {
        guard !value.isEmpty || keepsDefault else { return }
        value.withUnsafeBytes { bytes(field, $0, keepsDefault: true) }
    }

    package mutating func bytes(
        _ field: Int, _ value: UnsafeRawBufferPointer, keepsDefault: Bool = false
    ) {
        guard !value.isEmpty || keepsDefault else { return }
        append(exactly: WireSize.lengthDelimited(field, value.count)) { cursor in
            cursor.tag(field, .lengthDelimited)
            cursor.varint(UInt64(value.count))
            cursor.copy(value)
        }
    }

    package mutating func string(_ field: Int, _ value: String, keepsDefault: Bool = false) {
        guard !value.isEmpty || keepsDefault else { return }
        var text = value
        text.withUTF8 { bytes(field, UnsafeRawBufferPointer($0), keepsDefault: true) }
    }

    /// Writes a repeated int32 or enum field in packed encoding.
    package mutating func int32s(_ field: Int, _ values: [Int32]) {
        guard !values.isEmpty else { return }
        let body = values.reduce(0) { $0 + WireSize.varint(UInt64(bitPattern: Int64($1))) }
        append(exactly: WireSize.lengthDelimited(field, body)) { cursor in
            cursor.tag(field, .lengthDelimited)
            cursor.varint(UInt64(body))
            for value in values {
                cursor.varint(UInt64(bitPattern: Int64(value)))
            }
        }
    }

    /// Writes an embedded message even if it is empty, because its presence is significant.
    package mutating func message(_ field: Int, _ message: some WireMessage) {
        let open = openMessage(field, expectedBytes: message.bytesExpected)
        message.encode(into: &self)
        close(open)
    }

    // MARK: messages whose length is known only at their end

    /// Begins an embedded message; everything written until `close` becomes its content.
    ///
    /// This reserves a length prefix for `expectedBytes` of content. If the real length needs a prefix of another size,
    /// `close` has to move the content, so use `DeferredLengths` for large, deeply nested responses.
    package mutating func openMessage(_ field: Int, expectedBytes: Int = 0) -> OpenMessage {
        let prefixBytes = WireSize.varint(UInt64(expectedBytes))
        append(exactly: WireSize.tag(field) + prefixBytes) { cursor in
            cursor.tag(field, .lengthDelimited)
            for _ in 0..<prefixBytes { cursor.byte(0) }
        }
        openMessages += 1
        return OpenMessage(
            start: bytes.count - prefixBytes, prefixBytes: prefixBytes, level: openMessages)
    }

    /// Closes the innermost open message by filling in its length.
    package mutating func close(_ open: OpenMessage) {
        precondition(open.level == openMessages, "level \(open.level) of \(openMessages) closed")
        openMessages -= 1
        let length = bytes.count - open.start - open.prefixBytes
        let needed = WireSize.varint(UInt64(length))
        if needed > open.prefixBytes {
            let missing = needed - open.prefixBytes
            bytes.insert(contentsOf: repeatElement(0, count: missing), at: open.start)
        } else if needed < open.prefixBytes {
            bytes.removeSubrange(open.start..<(open.start + open.prefixBytes - needed))
        }
        bytes.withUnsafeMutableBufferPointer { buffer in
            guard let base = buffer.baseAddress else { return }
            var cursor = WireCursor(base + open.start, limit: needed)
            cursor.varint(UInt64(length))
        }
    }

    /// Inserts fields that are known late, such as a header, at `position`.
    package mutating func insert(at position: Int, _ body: (inout ProtoWriter) -> Void) {
        var prefix = ProtoWriter(capacity: WireLimits.insertedBytesExpected)
        body(&prefix)
        bytes.insert(contentsOf: prefix.bytes, at: position)
    }
}
