// ExecutorRig.swift: executes requests on a database in memory, without a replica.
// Belongs here: the rig. Never here: expectations.

import Storage

@testable import Etcd
@testable import Member

/// An executor on a database in memory.
final class ExecutorRig {
    let connection: Connection
    let executor: Executor

    init(
        settings: ExecutorSettings = ExecutorSettings(), bytesInUse: Int64 = 0,
        members: [MemberRow] = []
    ) throws(StorageError) {
        connection = try Connection(path: ":memory:")
        try Schema.create(on: connection)
        let table = MemberTable(connection: connection)
        for row in members { try table.set(row) }
        executor = try Executor(
            connection: connection, identity: ReplicaRig.identity, settings: settings,
            leaseIDs: LeaseIDGenerator(seed: 1), now: Tick(milliseconds: 0), leaseGrace: 1000)
        executor.beginBatch(
            now: Tick(milliseconds: 0), term: 3, bytesInUse: bytesInUse, isDiskFull: false)
    }

    /// Executes a request that has to be refused.
    func refusal(_ body: ReplicaRequest.Body) -> RequestFailure? {
        do throws(RequestFailure) {
            _ = try executor.execute(body)
            return nil
        } catch {
            return error
        }
    }

    /// Executes a request; its response's bytes.
    @discardableResult
    func run(_ body: ReplicaRequest.Body, by authority: Principal = .anonymous) throws -> [UInt8] {
        try executor.execute(body, by: authority)
    }

    func put(_ request: PutRequest) throws -> ReceivedPutResponse {
        try ReceivedPutResponse(decoding: run(.put(request)))
    }

    func txn(_ request: TxnRequest) throws -> ReceivedTxnResponse {
        try ReceivedTxnResponse(decoding: run(.txn(request)))
    }

    /// The live keys with values and revisions, as text.
    func content() throws -> [String] {
        let request = RangeRequest(key: [0], rangeEnd: [0])
        let bytes = try RangeOperation(
            request: request, reader: executor.keys.reader, revision: nil, header: .empty,
            splits: false, knownCount: nil
        ).run()
        return try ReceivedRangeResponse(decoding: bytes).kvs.map {
            "\(String(decoding: $0.key.array, as: UTF8.self))=\($0.text)"
        }
    }
}

extension WireKeyValue {
    /// Value and revision, for short expectations.
    var text: String { "\(String(decoding: value.array, as: UTF8.self))@\(modRevision)" }
}
