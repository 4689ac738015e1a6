// AuditResponseSlot.swift: what a change was answered with, on its way from the services to the audit log.
// Belongs here: where the answer is left, and what is read of it. Never here: the line (AuditRecord.swift).
// A call remembers its request alone, and that will do: its end is told before `finish` returns, so what was left
// last belongs to the call that ends.

package import Etcd

/// Where the services leave the answer to an audited change; one for all calls of an event loop.
package final class AuditResponseSlot {
    private var response: [UInt8] = []

    package init() {}

    /// Leaves the answer of a call that ends now.
    func store(_ response: [UInt8]) { self.response = response }

    /// What the call that ends was answered with; nil if it was not, or is no audited change.
    package func take() -> AuditedResponse? {
        guard !response.isEmpty else { return nil }
        defer { response = [] }
        do throws(WireError) {
            return try AuditedResponse(decoding: response)
        } catch {
            // Its client cannot read it either, and says so.
            return nil
        }
    }
}

/// The answer to a change, as far as the audit log tells of it.
package struct AuditedResponse: WireDecodable {
    package var header = ResponseHeader.empty
    /// Of a transaction; in other answers this number stands for something else.
    package var succeeded = false

    package static var empty: Self { Self() }

    package mutating func merge(from reader: inout ProtoReader) throws(WireError) {
        while let field = try reader.nextField() {
            switch field.number {
            case 1: try reader.message(field, into: &header)
            case 2 where field.wireType == .varint: succeeded = try reader.bool(field)
            default: try reader.skip(field)
            }
        }
    }
}

extension Method {
    /// Whether its answer bears the revision at which it changed keys.
    ///
    /// Those of a lock and of a campaign do not: they come when it is their turn, long after their key was put.
    package var respondsWithWriteRevision: Bool {
        switch self {
        case .put, .deleteRange, .txn, .leaseRevoke, .unlock, .proclaim, .resign: true
        default: false
        }
    }
}
