// FieldVisitor.swift: lets a message declare its fields once for both encoding and decoding.
// Belongs here: encoding and decoding each field type. Never here: field numbers of messages.
// Source: protobuf, proto3. Messages on hot paths use their own decoding loops, which switch on the field number.

/// An encoder or decoder that visits each field of a message.
package protocol FieldVisitor {
    associatedtype Failure: Error

    mutating func field(_ number: Int, _ value: inout String) throws(Failure)
    mutating func field(_ number: Int, _ value: inout Bytes) throws(Failure)
    mutating func field(_ number: Int, _ value: inout Bool) throws(Failure)
    mutating func field(_ number: Int, _ value: inout Int32) throws(Failure)
    mutating func field(_ number: Int, _ value: inout Int64) throws(Failure)
    mutating func field(_ number: Int, _ value: inout UInt64) throws(Failure)
    /// Visits an enum field, preserving unknown values.
    mutating func field<Kind: OpenEnum>(_ number: Int, _ value: inout Kind) throws(Failure)
    mutating func field(_ number: Int, _ values: inout [String]) throws(Failure)
    mutating func field(_ number: Int, _ values: inout [Bytes]) throws(Failure)
    /// Visits an embedded message, which is omitted from the encoding if empty.
    mutating func field<Message: WireMessage>(
        _ number: Int, _ message: inout Message
    ) throws(Failure)
    /// Visits an embedded message for which absent and empty differ.
    mutating func field<Message: WireMessage>(
        _ number: Int, _ message: inout Message?
    ) throws(Failure)
    mutating func field<Message: WireMessage>(
        _ number: Int, _ messages: inout [Message]
    ) throws(Failure)
}

/// A protobuf enum that can represent unknown values.
package protocol OpenEnum: Hashable, Sendable {
    init(rawValue: Int32)
    var rawValue: Int32 { get }
}

/// A message whose encoding and decoding both derive from `visit`.
package protocol FieldMessage: WireMessage {
    /// Passes every field to the visitor, in field number order.
    mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure)
}

extension FieldMessage {
    package mutating func merge(from reader: inout ProtoReader) throws(WireError) {
        while let tag = try reader.nextField() {
            reader.pending = tag
            try visit(&reader)
            if reader.pending != nil { try reader.skip(tag) }
        }
        reader.pending = nil
    }

    package func encode(into writer: inout ProtoWriter) {
        var message = self
        message.visit(&writer)
    }
}

extension ProtoWriter: FieldVisitor {
    package typealias Failure = Never

    package mutating func field(_ number: Int, _ value: inout String) { string(number, value) }
    package mutating func field(_ number: Int, _ value: inout Bytes) { bytes(number, value) }
    package mutating func field(_ number: Int, _ value: inout Bool) { bool(number, value) }
    package mutating func field(_ number: Int, _ value: inout Int32) { int32(number, value) }
    package mutating func field(_ number: Int, _ value: inout Int64) { int64(number, value) }
    package mutating func field(_ number: Int, _ value: inout UInt64) { uint64(number, value) }

    package mutating func field<Kind: OpenEnum>(_ number: Int, _ value: inout Kind) {
        int32(number, value.rawValue)
    }

    package mutating func field(_ number: Int, _ values: inout [String]) {
        for value in values { string(number, value, keepsDefault: true) }
    }

    package mutating func field(_ number: Int, _ values: inout [Bytes]) {
        for value in values { bytes(number, value, keepsDefault: true) }
    }

    package mutating func field<Message: WireMessage>(_ number: Int, _ message: inout Message) {
        if message != .empty { self.message(number, message) }
    }

    package mutating func field<Message: WireMessage>(_ number: Int, _ message: inout Message?) {
        if let message { self.message(number, message) }
    }

    package mutating func field<Message: WireMessage>(_ number: Int, _ messages: inout [Message]) {
        for message in messages { self.message(number, message) }
    }
}

extension ProtoReader: FieldVisitor {
    package typealias Failure = WireError

    /// Consumes and returns the pending field tag if it has this number.
    private mutating func take(_ number: Int) -> FieldTag? {
        guard let tag = pending, tag.number == number else { return nil }
        pending = nil
        return tag
    }

    package mutating func field(_ number: Int, _ value: inout String) throws(WireError) {
        if let tag = take(number) { value = try string(tag) }
    }

    package mutating func field(_ number: Int, _ value: inout Bytes) throws(WireError) {
        if let tag = take(number) { value = try bytes(tag) }
    }

    package mutating func field(_ number: Int, _ value: inout Bool) throws(WireError) {
        if let tag = take(number) { value = try bool(tag) }
    }

    package mutating func field(_ number: Int, _ value: inout Int32) throws(WireError) {
        if let tag = take(number) { value = try int32(tag) }
    }

    package mutating func field(_ number: Int, _ value: inout Int64) throws(WireError) {
        if let tag = take(number) { value = try int64(tag) }
    }

    package mutating func field(_ number: Int, _ value: inout UInt64) throws(WireError) {
        if let tag = take(number) { value = try uint64(tag) }
    }

    package mutating func field<Kind: OpenEnum>(_ number: Int, _ value: inout Kind)
        throws(WireError)
    {
        if let tag = take(number) { value = Kind(rawValue: try int32(tag)) }
    }

    package mutating func field(_ number: Int, _ values: inout [String]) throws(WireError) {
        if let tag = take(number) { values.append(try string(tag)) }
    }

    package mutating func field(_ number: Int, _ values: inout [Bytes]) throws(WireError) {
        if let tag = take(number) { values.append(try bytes(tag)) }
    }

    package mutating func field<Message: WireMessage>(
        _ number: Int, _ message: inout Message
    ) throws(WireError) {
        if let tag = take(number) { try self.message(tag, into: &message) }
    }

    package mutating func field<Message: WireMessage>(
        _ number: Int, _ message: inout Message?
    ) throws(WireError) {
        guard let tag = take(number) else { return }
        var merged = message ?? .empty
        try self.message(tag, into: &merged)
        message = merged
    }

    package mutating func field<Message: WireMessage>(
        _ number: Int, _ messages: inout [Message]
    ) throws(WireError) {
        if let tag = take(number) { try self.messages(tag, into: &messages) }
    }
}
