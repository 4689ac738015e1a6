// TxnRequest.swift: the request of KV.Txn with its compares and operations.
// Belongs here: fields and their numbers. Never here: evaluating compares (rules T8 to T10).
// Source: etcd rpc.proto, TxnRequest and the messages inside it. Depth: WireLimits.nestedTxnsMax.

/// Runs one of two lists of operations, chosen by compares (etcd rpc.proto, TxnRequest).
package struct TxnRequest: WireMessage, Hashable {
    package var compare: [Compare] = []
    package var success: [RequestOp] = []
    package var failure: [RequestOp] = []

    package static var empty: Self { Self() }

    package mutating func merge(from reader: inout ProtoReader) throws(WireError) {
        while let field = try reader.nextField() {
            switch field.number {
            case 1: try reader.messages(field, into: &compare)
            case 2: try reader.messages(field, into: &success)
            case 3: try reader.messages(field, into: &failure)
            default: try reader.skip(field)
            }
        }
    }

    package func encode(into writer: inout ProtoWriter) {
        for item in compare { writer.message(1, item) }
        for item in success { writer.message(2, item) }
        for item in failure { writer.message(3, item) }
    }
}

/// One condition of a transaction (etcd rpc.proto, Compare).
package struct Compare: WireMessage, Hashable {
    /// The comparison operator; unknown values are preserved (rule T9).
    package struct Result: RawRepresentable, Hashable, Sendable {
        package let rawValue: Int32

        package init(rawValue: Int32) { self.rawValue = rawValue }

        package static let equal = Result(rawValue: 0)
        package static let greater = Result(rawValue: 1)
        package static let less = Result(rawValue: 2)
        package static let notEqual = Result(rawValue: 3)
    }

    /// The attribute of the key that is compared; unknown values are preserved (rule T9).
    package struct Target: RawRepresentable, Hashable, Sendable {
        package let rawValue: Int32

        package init(rawValue: Int32) { self.rawValue = rawValue }

        package static let version = Target(rawValue: 0)
        package static let create = Target(rawValue: 1)
        package static let mod = Target(rawValue: 2)
        package static let value = Target(rawValue: 3)
        package static let lease = Target(rawValue: 4)
    }

    /// The value to compare with: the case of the oneof `target_union` that was set, if any.
    ///
    /// If the case does not match `target`, the comparison is against 0 or the empty value (rule T9).
    package enum Operand: Hashable, Sendable {
        case none
        case version(Int64)
        case createRevision(Int64)
        case modRevision(Int64)
        case value(Bytes)
        case lease(Int64)
    }

    package var result = Result.equal
    package var target = Target.version
    package var key = Bytes()
    package var operand = Operand.none
    package var rangeEnd = Bytes()

    package static var empty: Self { Self() }

    package mutating func merge(from reader: inout ProtoReader) throws(WireError) {
        while let field = try reader.nextField() {
            switch field.number {
            case 1: result = Result(rawValue: try reader.int32(field))
            case 2: target = Target(rawValue: try reader.int32(field))
            case 3: key = try reader.bytes(field)
            case 4: operand = .version(try reader.int64(field))
            case 5: operand = .createRevision(try reader.int64(field))
            case 6: operand = .modRevision(try reader.int64(field))
            case 7: operand = .value(try reader.bytes(field))
            case 8: operand = .lease(try reader.int64(field))
            case 64: rangeEnd = try reader.bytes(field)
            default: try reader.skip(field)
            }
        }
    }

    package func encode(into writer: inout ProtoWriter) {
        writer.int32(1, result.rawValue)
        writer.int32(2, target.rawValue)
        writer.bytes(3, key)
        switch operand {
        case .none: break
        case .version(let number): writer.int64(4, number, keepsDefault: true)
        case .createRevision(let number): writer.int64(5, number, keepsDefault: true)
        case .modRevision(let number): writer.int64(6, number, keepsDefault: true)
        case .value(let bytes): writer.bytes(7, bytes, keepsDefault: true)
        case .lease(let number): writer.int64(8, number, keepsDefault: true)
        }
        writer.bytes(64, rangeEnd)
    }
}

extension TxnRequest {
    /// Whether all operations of an encoded transaction are ranges; does not decode keys or values.
    package static func isReadOnlyMessage(_ message: [UInt8]) -> Bool {
        do throws(WireError) {
            var reader = ProtoReader(message)
            while let field = try reader.nextField() {
                guard field.number == 2 || field.number == 3 else {
                    try reader.skip(field)
                    continue
                }
                var isRange = false
                try reader.nested(field) { (operation) throws(WireError) in
                    while let member = try operation.nextField() {
                        isRange = member.number == 1
                        try operation.skip(member)
                    }
                }
                guard isRange else { return false }
            }
            return true
        } catch {
            return false
        }
    }
}

/// One operation of a transaction (etcd rpc.proto, RequestOp).
package enum RequestOp: WireMessage, Hashable {
    /// No case of the oneof was set; the response is "key not found" (rule T7).
    case none
    case range(RangeRequest)
    case put(PutRequest)
    case deleteRange(DeleteRangeRequest)
    case txn(TxnRequest)

    package static var empty: Self { .none }

    /// As in any protobuf oneof, a case that occurs again is merged, and a different case replaces the previous one.
    package mutating func merge(from reader: inout ProtoReader) throws(WireError) {
        while let field = try reader.nextField() {
            switch field.number {
            case 1:
                var request = RangeRequest()
                if case .range(let previous) = self { request = previous }
                try reader.message(field, into: &request)
                self = .range(consume request)
            case 2:
                var request = PutRequest()
                if case .put(let previous) = self { request = previous }
                try reader.message(field, into: &request)
                self = .put(consume request)
            case 3:
                var request = DeleteRangeRequest()
                if case .deleteRange(let previous) = self { request = previous }
                try reader.message(field, into: &request)
                self = .deleteRange(consume request)
            case 4:
                var request = TxnRequest()
                if case .txn(let previous) = self { request = previous }
                self = .none  // lets the arrays in `request` grow in place, without a copy
                try reader.message(field, into: &request)
                self = .txn(consume request)
            default: try reader.skip(field)
            }
        }
    }

    package func encode(into writer: inout ProtoWriter) {
        switch self {
        case .none: break
        case .range(let request): writer.message(1, request)
        case .put(let request): writer.message(2, request)
        case .deleteRange(let request): writer.message(3, request)
        case .txn(let request): writer.message(4, request)
        }
    }
}
