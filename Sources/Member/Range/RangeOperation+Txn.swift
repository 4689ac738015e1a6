// RangeOperation+Txn.swift: a Range within a transaction.
// Belongs here: which state it reads. Never here: reading (RangeOperation.swift).

package import Etcd
internal import Storage

extension RangeOperation {
    /// The answer to a range within a transaction.
    ///
    /// - Parameters:
    ///   - view: The transaction's, whose reader it uses.
    ///   - headerRevision: The revision in its header.
    ///   - newest: The revision at which the newest state, which is cheaper to read, is the same; nil once the
    ///     transaction has changed it.
    ///   - responseBytes: The bytes of the transaction's answer so far.
    package static func inTxn(
        _ request: RangeRequest, in view: TxnView, headerRevision: Int64, newest: Int64?, responseBytes: Int
    ) throws(RequestFailure) -> [UInt8] {
        if !request.rangeEnd.isEmpty { try view.allowance.admitScan() }
        let isNewest = request.revision <= 0 || request.revision == newest
        let operation = try storing { () throws(StorageError) in
            try RangeOperation(
                request: request, reader: view.reader, revision: isNewest ? nil : request.revision,
                header: .inTxn(revision: headerRevision), splits: false,
                unsplitBytesMax: view.responseBytesMax - responseBytes,
                heldBytesMax: 2 * view.responseBytesMax, knownCount: nil)
        }
        return try operation.run(in: view)
    }
}
