// LeaseResponses.swift: client-side decoding of the Lease service's responses.
// Belongs here: decoded message types. Never here: their expected contents (the simulator's checkers, tests).
// Source: etcd rpc.proto.

package import Etcd

/// LeaseGrantResponse or LeaseKeepAliveResponse, whose first three fields are the same.
package struct DecodedLeaseResponse: DecodedResponse {
    package var header: DecodedHeader?
    package var id: Int64 = 0
    package var ttl: Int64 = 0

    package static var empty: Self { Self() }

    package mutating func merge(from reader: inout ProtoReader) throws(WireError) {
        while let field = try reader.nextField() {
            switch field.number {
            case 1: try reader.message(field, intoOptional: &header)
            case 2: id = try reader.int64(field)
            case 3: ttl = try reader.int64(field)
            default: try reader.skip(field)
            }
        }
    }
}

package struct DecodedTimeToLiveResponse: DecodedResponse {
    package var header: DecodedHeader?
    package var ttl: Int64 = 0
    package var granted: Int64 = 0

    package static var empty: Self { Self() }

    package mutating func merge(from reader: inout ProtoReader) throws(WireError) {
        while let field = try reader.nextField() {
            switch field.number {
            case 1: try reader.message(field, intoOptional: &header)
            case 3: ttl = try reader.int64(field)
            case 4: granted = try reader.int64(field)
            default: try reader.skip(field)
            }
        }
    }
}
