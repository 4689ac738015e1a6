// Message+Bytes.swift: a default message encoding, for callers that have none of their own.
// Belongs here: the wire format. Never here: the meaning of the fields (MessageFields.swift).
// The format is protobuf with these field numbers; unknown fields from later versions are skipped.
//
//   1 kind  2 from  3 to  4 term  5 index  6 index's term  7 commit  8 entries  9 flag  10 number  11 round
//   entry: 1 term  2 kind  3 payload
//
// Martlet's members exchange the same fields, but use RaftMessageCodec.swift to work directly on connection buffers.

extension Message {
    /// The encoded message; the transport must add framing and authenticate the sender.
    public var encoded: [UInt8] {
        let fields = MessageFields(self)
        var writer = FieldWriter()
        writer.add(1, fields.kind)
        writer.add(2, fields.from)
        writer.add(3, fields.to)
        writer.add(4, fields.term)
        writer.add(5, fields.index)
        writer.add(6, fields.indexTerm)
        writer.add(7, fields.commit)
        if case .append(_, let entries, _) = body { entries.forEach { writer.add($0) } }
        writer.add(9, fields.flag ? 1 : 0)
        writer.add(10, fields.number)
        writer.add(11, fields.round)
        return writer.bytes
    }

    /// Decodes the output of `encoded`, from this or another version.
    ///
    /// Returns nil if the bytes are malformed, have an unknown kind, or hold values that no correct member sends. Raft
    /// tolerates message loss, so the caller may drop such bytes.
    public init?(encoded bytes: [UInt8]) {
        do throws(MalformedMessage) {
            guard let message = try Self.read(bytes) else { return nil }
            self = message
        } catch {
            return nil
        }
    }

    private static func read(_ bytes: [UInt8]) throws(MalformedMessage) -> Message? {
        var reader = FieldReader(bytes[...])
        var fields = MessageFields()
        var entries: [EncodedEntry] = []
        while let field = try reader.next() {
            switch field.number {
            case 1: fields.kind = try field.value
            case 2: fields.from = try field.value
            case 3: fields.to = try field.value
            case 4: fields.term = try field.value
            case 5: fields.index = try field.value
            case 6: fields.indexTerm = try field.value
            case 7: fields.commit = try field.value
            case 8: entries.append(try EncodedEntry(field.bytes))
            case 9: fields.flag = try field.value != 0
            case 10: fields.number = try field.value
            case 11: fields.round = try field.value
            default: break
            }
        }
        return fields.message(entryCount: entries.count) { position in
            let entry = entries[position]
            return fields.entry(
                at: position, term: entry.term, kind: entry.kind, payload: Array(entry.payload))
        }
    }
}

private struct MalformedMessage: Error {}

/// The raw fields of an entry in an append message.
private struct EncodedEntry {
    var term: UInt64 = 0
    var kind: UInt64 = 0
    var payload: ArraySlice<UInt8> = []

    init(_ bytes: ArraySlice<UInt8>) throws(MalformedMessage) {
        var reader = FieldReader(bytes)
        while let field = try reader.next() {
            switch field.number {
            case 1: term = try field.value
            case 2: kind = try field.value
            case 3: payload = try field.bytes
            default: break
            }
        }
    }
}

/// Writes protobuf fields, omitting integers that are 0.
private struct FieldWriter {
    private(set) var bytes: [UInt8] = []

    mutating func add(_ number: UInt64, _ value: UInt64) {
        guard value != 0 else { return }
        varint(number << 3)
        varint(value)
    }

    mutating func add(_ number: UInt64, _ content: [UInt8]) {
        varint(number << 3 | 2)
        varint(UInt64(content.count))
        bytes += content
    }

    mutating func add(_ entry: Entry) {
        var inner = FieldWriter()
        inner.add(1, entry.id.term.rawValue)
        inner.add(2, UInt64(entry.kind.rawValue))
        if !entry.payload.isEmpty { inner.add(3, entry.payload) }
        add(8, inner.bytes)
    }

    private mutating func varint(_ value: UInt64) {
        var rest = value
        while rest > 0x7F {
            bytes.append(UInt8(truncatingIfNeeded: rest) | 0x80)
            rest >>= 7
        }
        bytes.append(UInt8(rest))
    }
}

/// Reads protobuf fields.
private struct FieldReader {
    struct Field {
        enum Content {
            case value(UInt64)
            case bytes(ArraySlice<UInt8>)
            /// A fixed-width value, which no field of this version uses.
            case other
        }

        let number: UInt64
        let content: Content

        var value: UInt64 {
            get throws(MalformedMessage) {
                guard case .value(let value) = content else { throw MalformedMessage() }
                return value
            }
        }

        var bytes: ArraySlice<UInt8> {
            get throws(MalformedMessage) {
                guard case .bytes(let bytes) = content else { throw MalformedMessage() }
                return bytes
            }
        }
    }

    private var rest: ArraySlice<UInt8>

    init(_ bytes: ArraySlice<UInt8>) { rest = bytes }

    mutating func next() throws(MalformedMessage) -> Field? {
        guard !rest.isEmpty else { return nil }
        let tag = try varint()
        let content: Field.Content
        switch tag & 7 {
        case 0: content = .value(try varint())
        case 1:
            _ = try take(8)
            content = .other
        case 2: content = .bytes(try take(try varint()))
        case 5:
            _ = try take(4)
            content = .other
        default: throw MalformedMessage()
        }
        return Field(number: tag >> 3, content: content)
    }

    private mutating func take(_ count: UInt64) throws(MalformedMessage) -> ArraySlice<UInt8> {
        guard count <= UInt64(rest.count) else { throw MalformedMessage() }
        defer { rest.removeFirst(Int(count)) }
        return rest.prefix(Int(count))
    }

    private mutating func varint() throws(MalformedMessage) -> UInt64 {
        var value: UInt64 = 0
        for shift in stride(from: UInt64(0), to: 64, by: 7) {
            guard let byte = rest.popFirst() else { throw MalformedMessage() }
            value |= UInt64(byte & 0x7F) << shift
            if byte < 0x80 { return value }
        }
        throw MalformedMessage()
    }
}
