// QuerySupport.swift: SQL queries on a store whose keys a test wrote, and responses as text.
// Belongs here: asking. Never here: expectations.

@testable import Etcd
@testable import Member
@testable import MemberTestSupport
@testable import Query

extension ReplicaRig {
    /// The rows of a response as lines, behind one with the names of the columns.
    func query(_ sql: String, memoryBytesMax: Int = 8 << 20) throws -> [String] {
        let query = try Query(sql, on: pages, in: QuerySlots(), memoryBytesMax: memoryBytesMax)
        var columns: [String] = []
        var values: [String] = []
        while let message = query.next() {
            let part = try QueryPart(decoding: message)
            columns += part.columns
            values += part.values.map(\.plain)
        }
        if let failure = query.failure { throw failure }
        return [columns.joined(separator: " ")]
            + stride(from: 0, to: values.count, by: columns.count).map {
                values[$0..<($0 + columns.count)].joined(separator: " ")
            }
    }
}

extension QueryValue {
    fileprivate var plain: String {
        switch self {
        case .null: "-"
        case .integer(let value): "\(value)"
        case .real(let value): "\(value)"
        case .text(let bytes): String(decoding: bytes.array, as: UTF8.self)
        case .blob(let bytes): "x" + bytes.array.map(ReadableText.hexadecimal).joined()
        }
    }
}
