// KVResponses.swift: the answers of the KV service, written straight into a message's bytes.
// Belongs here: fields and their order. Never here: where keys come from, what a header holds.
// Source: etcd rpc.proto. The same functions write an answer of its own and one inside a transaction.

extension ProtoWriter {
    // MARK: Range: begin, then each key in order, then end

    /// Begins a RangeResponse.
    package mutating func beginRangeResponse(_ header: ResponseHeader) {
        self.header(header)
    }

    /// Appends one key of a RangeResponse.
    @inline(__always)
    package mutating func appendRangeKV(_ kv: KeyValueView) {
        keyValue(2, kv)
    }

    /// Ends a RangeResponse.
    package mutating func endRangeResponse(more: Bool, count: Int64) {
        let moreNumber: UInt64 = more ? 1 : 0
        append(exactly: WireSize.uint64(3, moreNumber) + WireSize.int64(4, count)) { cursor in
            cursor.uint64(3, moreNumber)
            cursor.int64(4, count)
        }
    }

    // MARK: Put

    /// A whole PutResponse; `previous` only if the client asked for it and the key was there.
    package mutating func putResponse(_ header: ResponseHeader, previous: KeyValueView?) {
        self.header(header)
        if let previous { keyValue(2, previous) }
    }

    // MARK: DeleteRange: each deleted key in order, if asked for, then end

    /// Appends one deleted key of a DeleteRangeResponse.
    @inline(__always)
    package mutating func appendDeletedKV(_ kv: KeyValueView) {
        keyValue(3, kv)
    }

    /// Ends the DeleteRangeResponse that began at `start`; revision and number are known only now.
    package mutating func endDeleteRangeResponse(
        from start: Int, _ header: ResponseHeader, deleted: Int64
    ) {
        insert(at: start) { prefix in
            prefix.header(header)
            prefix.int64(2, deleted)
        }
    }

    // MARK: Txn: begin, then each operation's answer in order

    /// Begins a TxnResponse.
    package mutating func beginTxnResponse(_ header: ResponseHeader, succeeded: Bool) {
        self.header(header)
        bool(2, succeeded)
    }
}

extension DeferredLengths {
    /// Begins the answer of one operation of a transaction; `closeResponseOp` ends it.
    ///
    /// Between them stands one whole answer of the kind named, also a nested transaction's.
    package mutating func openResponseOp(_ kind: ResponseOpKind) {
        open(3)
        open(kind.rawValue)
    }

    /// Ends the innermost open answer of a transaction.
    package mutating func closeResponseOp() {
        close()
        close()
    }

    /// Appends the answer of one operation, which is in wire format already.
    package mutating func responseOp(_ kind: ResponseOpKind, encoded response: [UInt8]) {
        openResponseOp(kind)
        content.append(encoded: response)
        closeResponseOp()
    }
}

/// The member of ResponseOp that answers an operation; the raw value is its field number.
package enum ResponseOpKind: Int, Sendable {
    case range = 1
    case put = 2
    case deleteRange = 3
    case txn = 4
}

/// The length of a RangeResponse, counted in a first pass so that a second can send it in parts.
package struct RangeResponseSize: Sendable {
    package private(set) var bytes: Int

    package init(_ header: ResponseHeader) {
        bytes = header.fieldSize
    }

    /// Of what follows a header that is counted elsewhere.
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
