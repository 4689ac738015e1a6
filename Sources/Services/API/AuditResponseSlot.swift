// AuditResponseSlot.swift: passes the response to a write from the services to the audit log.
// Belongs here: storing and decoding that response. Never here: the audit log's format (AuditRecord.swift).
// One slot suffices: a response is stored just before its call's `finish`, and is audited before `finish` returns.

package import Etcd

/// Holds the response to an audited write; shared by all calls of an event loop.
package final class AuditResponseSlot {
    private var response: [UInt8] = []

    package init() {}

    func store(_ response: [UInt8]) { self.response = response }

    /// Removes and decodes the finishing call's response; nil if the call failed or is not an audited write.
    package func take() -> AuditedResponse? {
        guard !response.isEmpty else { return nil }
        defer { response = [] }
        do throws(WireError) {
            return try AuditedResponse(decoding: response)
        } catch {
            // Nothing needs reporting here: the client fails to decode the same response, and reports the error.
            return nil
        }
    }
}

/// The fields of a write's response that the audit log records.
package struct AuditedResponse: WireDecodable {
    package var header = ResponseHeader.empty
    /// Valid only for a transaction; in other responses field 2 has another meaning.
    package var succeeded = false

    package static var empty: Self { Self() }

    // `FieldMessage` would reject the responses in which field 2 is not a varint.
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
    /// Whether the response header carries the revision at which the call changed keys.
    ///
    /// It is false for Lock and Campaign, which respond on acquisition, possibly long after they put their key.
    package var respondsWithWriteRevision: Bool {
        switch self {
        case .put, .deleteRange, .txn, .leaseRevoke, .unlock, .proclaim, .resign: true
        default: false
        }
    }
}
