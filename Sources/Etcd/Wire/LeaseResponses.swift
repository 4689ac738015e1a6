// LeaseResponses.swift: the responses of the Lease service.
// Belongs here: fields and their order. Never here: what a TTL means (rules L1 to L4).
// Source: etcd rpc.proto.

extension ProtoWriter {
    /// Omits the field `error`, which has been unused since etcd 3.0.
    package mutating func leaseGrantResponse(_ header: ResponseHeader, id: Int64, ttl: Int64) {
        self.header(header)
        int64(2, id)
        int64(3, ttl)
    }

    package mutating func leaseRevokeResponse(_ header: ResponseHeader) {
        headerOnlyResponse(header)
    }

    /// A TTL of 0 means that the lease no longer exists (rule L3).
    package mutating func leaseKeepAliveResponse(_ header: ResponseHeader, id: Int64, ttl: Int64) {
        let bodySize = header.bodySize
        let size =
            WireSize.lengthDelimited(1, bodySize) + WireSize.int64(2, id) + WireSize.int64(3, ttl)
        append(exactly: size) { cursor in
            cursor.header(header, bodySize: bodySize)
            cursor.int64(2, id)
            cursor.int64(3, ttl)
        }
    }

    /// Begins a LeaseTimeToLiveResponse; add keys with `appendLeaseKey` (no closing call is needed).
    package mutating func beginLeaseTimeToLiveResponse(
        _ header: ResponseHeader, id: Int64, ttl: Int64, grantedTTL: Int64
    ) {
        self.header(header)
        int64(2, id)
        int64(3, ttl)
        int64(4, grantedTTL)
    }

    package mutating func appendLeaseKey(_ key: UnsafeRawBufferPointer) {
        bytes(5, key, keepsDefault: true)
    }

    package mutating func leaseLeasesResponse(_ header: ResponseHeader, ids: [Int64]) {
        self.header(header)
        for id in ids {
            let body = WireSize.int64(1, id)
            append(exactly: WireSize.lengthDelimited(2, body)) { cursor in
                cursor.tag(2, .lengthDelimited)
                cursor.varint(UInt64(body))
                cursor.int64(1, id)
            }
        }
    }
}
