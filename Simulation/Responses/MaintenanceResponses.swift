// MaintenanceResponses.swift: client-side decoding of the Maintenance service's responses.
// Belongs here: decoded message types. Never here: their expected contents (the simulator's checkers, tests).
// Source: etcd rpc.proto, SnapshotResponse.

package import Etcd

package struct DecodedSnapshotResponse: WireDecodable {
    package var blob = Bytes()

    package static var empty: Self { Self() }

    package mutating func merge(from reader: inout ProtoReader) throws(WireError) {
        while let field = try reader.nextField() {
            switch field.number {
            case 3: blob = try reader.bytes(field)
            default: try reader.skip(field)
            }
        }
    }
}
