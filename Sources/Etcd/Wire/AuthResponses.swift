// AuthResponses.swift: the responses of the Auth service, except those that have only a header.
// Belongs here: fields and their order. Never here: authorization.
// Source: etcd rpc.proto and auth.proto.

extension ProtoWriter {
    package mutating func authStatusResponse(
        _ header: ResponseHeader, isEnabled: Bool, revision: UInt64
    ) {
        self.header(header)
        bool(2, isEnabled)
        uint64(3, revision)
    }

    package mutating func authenticateResponse(_ header: ResponseHeader, token: String) {
        self.header(header)
        string(2, token)
    }

    /// Encodes an AuthUserGetResponse, AuthUserListResponse or AuthRoleListResponse.
    package mutating func authNamesResponse(_ header: ResponseHeader, names: [[UInt8]]) {
        self.header(header)
        for name in names { bytes(2, Bytes(name), keepsDefault: true) }
    }

    package mutating func authRoleGetResponse(
        _ header: ResponseHeader, permissions: [WirePermission]
    ) {
        self.header(header)
        for permission in permissions { message(2, permission) }
    }
}
