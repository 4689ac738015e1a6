// ReceivedLeaseResponses.swift: client-side decoding of the Lease service's responses.
// Belongs here: decoded message types. Never here: encoding (LeaseResponses.swift).
// Source: etcd rpc.proto.

/// The response to LeaseGrant, LeaseKeepAlive or LeaseTimeToLive, whose first three fields are the same.
package struct ReceivedLeaseResponse: ReceivedResponse {
    package var sentHeader: ResponseHeader?
    package var id: Int64 = 0
    /// The remaining seconds, rounded down; after a grant or a renewal, that is the whole TTL.
    package var ttl: Int64 = 0
    /// The whole TTL, which only LeaseTimeToLive reports; 0 if the lease does not exist.
    package var granted: Int64 = 0
    package var keys: [Bytes] = []

    package static var empty: Self { Self() }

    package mutating func merge(from reader: inout ProtoReader) throws(WireError) {
        while let field = try reader.nextField() {
            switch field.number {
            case 1: try reader.message(field, intoOptional: &sentHeader)
            case 2: id = try reader.int64(field)
            case 3: ttl = try reader.int64(field)
            // In a LeaseGrantResponse, this field is the unused string `error`.
            case 4 where field.wireType == .varint: granted = try reader.int64(field)
            case 5: keys.append(try reader.bytes(field))
            default: try reader.skip(field)
            }
        }
    }
}
