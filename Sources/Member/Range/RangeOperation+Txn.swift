// RangeOperation+Txn.swift: a Range within a transaction.
// Belongs here: which state it reads. Never here: reading (RangeOperation.swift).

package import Etcd
internal import Storage

extension RangeOperation {
    /// Executes a range within a transaction, and returns the encoded response.
    ///
    /// - Parameters:
    ///   - newest: The current revision, which is read without searching the history; nil after the first write.
    ///   - responseBytes: The size of the transaction's response so far.
    package static func inTxn(
        _ request: RangeRequest, in view: TxnView, headerRevision: Int64, newest: Int64?,
        responseBytes: Int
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
