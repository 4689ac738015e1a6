// KVResponses.swift: encodes the responses of the KV service directly into a buffer.
// Belongs here: fields and their order. Never here: where keys come from, what a header holds.
// Source: etcd rpc.proto. The same functions write top-level responses and responses inside a transaction.

extension ProtoWriter {
    // MARK: Range: begin, then each key in order, then end

    package mutating func beginRangeResponse(_ header: ResponseHeader) {
        self.header(header)
    }

    @inline(__always)
    package mutating func appendRangeKV(_ kv: KeyValueView) {
        keyValue(2, kv)
    }

    package mutating func endRangeResponse(more: Bool, count: Int64) {
        let moreNumber: UInt64 = more ? 1 : 0
        append(exactly: WireSize.uint64(3, moreNumber) + WireSize.int64(4, count)) { cursor in
            cursor.uint64(3, moreNumber)
            cursor.int64(4, count)
        }
    }

    // MARK: Put

    /// Writes a PutResponse; pass `previous` only if the client asked for it and the key existed.
    package mutating func putResponse(_ header: ResponseHeader, previous: KeyValueView?) {
        self.header(header)
        if let previous { keyValue(2, previous) }
    }

    // MARK: DeleteRange: each deleted key in order, if requested, then end

    @inline(__always)
    package mutating func appendDeletedKV(_ kv: KeyValueView) {
        keyValue(3, kv)
    }

    /// Finishes the DeleteRangeResponse at `start` by inserting the header and count, which are known only now.
    package mutating func endDeleteRangeResponse(
        from start: Int, _ header: ResponseHeader, deleted: Int64
    ) {
        insert(at: start) { prefix in
            prefix.header(header)
            prefix.int64(2, deleted)
        }
    }

    // MARK: Txn: begin, then each operation's response in order

    package mutating func beginTxnResponse(_ header: ResponseHeader, succeeded: Bool) {
        self.header(header)
        bool(2, succeeded)
    }
}

extension DeferredLengths {
    /// Opens a ResponseOp; write exactly one response of `kind`, then call `closeResponseOp`.
    package mutating func openResponseOp(_ kind: ResponseOpKind) {
        open(3)
        open(kind.rawValue)
    }

    /// Closes the innermost open ResponseOp.
    package mutating func closeResponseOp() {
        close()
        close()
    }

    /// Appends a ResponseOp that wraps an already encoded response.
    package mutating func responseOp(_ kind: ResponseOpKind, encoded response: [UInt8]) {
        openResponseOp(kind)
        content.append(encoded: response)
        closeResponseOp()
    }
}

/// The cases of ResponseOp's oneof; the raw value is the field number.
package enum ResponseOpKind: Int, Sendable {
    case range = 1
    case put = 2
    case deleteRange = 3
    case txn = 4
}

/// The size of a RangeResponse, computed in a first pass so that a second pass can send it in parts.
package struct RangeResponseSize: Sendable {
    package private(set) var bytes: Int

    package init(_ header: ResponseHeader) {
        bytes = header.fieldSize
    }

    /// Starts at 0, for callers that count the header separately.
    package init() {
        bytes = 0
    }

    @inline(__always)
    package mutating func add(_ kv: KeyValueView) {
        bytes += kv.fieldSize(2)
    }

    package mutating func end(more: Bool, count: Int64) {
        bytes += WireSize.uint64(3, more ? 1 : 0) + WireSize.int64(4, count)
    }
}
