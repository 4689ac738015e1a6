// DecodedTimeToLive.swift: what a member says of a lease, read as a client reads it.
// Belongs here: that one response. Never here: what it should say (ReplicaBackgroundTests).

import Testing

@testable import Etcd

/// LeaseTimeToLiveResponse, less its header.
struct DecodedTimeToLive: WireDecodable {
    var id: Int64 = 0
    var ttl: Int64 = 0
    var grantedTTL: Int64 = 0
    var keys: [String] = []

    static var empty: Self { Self() }

    mutating func merge(from reader: inout ProtoReader) throws(WireError) {
        while let field = try reader.nextField() {
            switch field.number {
            case 2: id = try reader.int64(field)
            case 3: ttl = try reader.int64(field)
            case 4: grantedTTL = try reader.int64(field)
            case 5: keys.append(String(decoding: try reader.bytes(field).array, as: UTF8.self))
            default: try reader.skip(field)
            }
        }
    }
}

extension DecodedTimeToLive {
    init(_ outcome: Outcome?) throws {
        guard case .response(let bytes)? = outcome else {
            Issue.record("\(String(describing: outcome))")
            self = .empty
            return
        }
        try self.init(decoding: bytes)
    }
}
