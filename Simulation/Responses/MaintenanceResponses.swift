// MaintenanceResponses.swift: the answers of the Maintenance service, read as a client reads them.
// Belongs here: plain copies of the messages. Never here: what they should say (the simulator's checkers, tests).
// Source: etcd rpc.proto, SnapshotResponse.

package import Etcd

/// SnapshotResponse.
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
