// AuthRequests.swift: the requests of the Auth service.
// Belongs here: fields and their numbers. Never here: execution (Executor+Auth.swift), passwords (Member/Auth).
// Source: etcd rpc.proto and auth.proto.

package struct AuthEnableRequest: EmptyWireMessage, Hashable {
    package static var empty: Self { Self() }
}

package struct AuthDisableRequest: EmptyWireMessage, Hashable {
    package static var empty: Self { Self() }
}

package struct AuthStatusRequest: EmptyWireMessage, Hashable {
    package static var empty: Self { Self() }
}

package struct AuthUserListRequest: EmptyWireMessage, Hashable {
    package static var empty: Self { Self() }
}

package struct AuthRoleListRequest: EmptyWireMessage, Hashable {
    package static var empty: Self { Self() }
}

package struct AuthenticateRequest: FieldMessage, Hashable {
    package var name = ""
    package var password = ""

    package static var empty: Self { Self() }

    package mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure)
    {
        try fields.field(1, &name)
        try fields.field(2, &password)
    }
}

package struct UserAddOptions: FieldMessage, Hashable {
    package var noPassword = false

    package static var empty: Self { Self() }

    package mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure)
    {
        try fields.field(1, &noPassword)
    }
}

package struct AuthUserAddRequest: FieldMessage, Hashable {
    package var name = ""
    /// Cleared after hashing, so the plaintext never leaves the member that received the request.
    package var password = ""
    package var options = UserAddOptions()
    /// The bcrypt hash string, in base64.
    package var hashedPassword = ""

    package static var empty: Self { Self() }

    package mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure)
    {
        try fields.field(1, &name)
        try fields.field(2, &password)
        try fields.field(3, &options)
        try fields.field(4, &hashedPassword)
    }
}

package struct AuthUserChangePasswordRequest: FieldMessage, Hashable {
    package var name = ""
    /// Cleared after hashing.
    package var password = ""
    /// The bcrypt hash string, in base64.
    package var hashedPassword = ""

    package static var empty: Self { Self() }

    package mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure)
    {
        try fields.field(1, &name)
        try fields.field(2, &password)
        try fields.field(3, &hashedPassword)
    }
}

/// The shared form of etcd's AuthUserGet, AuthUserDelete, AuthRoleAdd, AuthRoleGet and AuthRoleDelete requests.
package struct AuthNameRequest: FieldMessage, Hashable {
    package var name = ""

    package static var empty: Self { Self() }

    package mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure)
    {
        try fields.field(1, &name)
    }
}

/// The shared form of etcd's AuthUserGrantRoleRequest and AuthUserRevokeRoleRequest.
package struct AuthUserRoleRequest: FieldMessage, Hashable {
    package var user = ""
    package var role = ""

    package static var empty: Self { Self() }

    package mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure)
    {
        try fields.field(1, &user)
        try fields.field(2, &role)
    }
}

/// A permission on a key range (etcd auth.proto, Permission).
package struct WirePermission: FieldMessage, Hashable {
    /// The permission type (read, write or both); unknown values are preserved.
    package var kind: Int32 = 0
    package var key = Bytes()
    package var rangeEnd = Bytes()

    package static var empty: Self { Self() }

    package mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure)
    {
        try fields.field(1, &kind)
        try fields.field(2, &key)
        try fields.field(3, &rangeEnd)
    }
}

package struct AuthRoleGrantPermissionRequest: FieldMessage, Hashable {
    package var role = ""
    /// Nil if the client sent none (A11).
    package var permission: WirePermission?

    package static var empty: Self { Self() }

    package mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure)
    {
        try fields.field(1, &role)
        try fields.field(2, &permission)
    }
}

package struct AuthRoleRevokePermissionRequest: FieldMessage, Hashable {
    package var role = ""
    package var key = Bytes()
    package var rangeEnd = Bytes()

    package static var empty: Self { Self() }

    package mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure)
    {
        try fields.field(1, &role)
        try fields.field(2, &key)
        try fields.field(3, &rangeEnd)
    }
}

/// A login whose password a member has verified; sent only by members.
package struct LoginRequest: FieldMessage, Hashable {
    package var name = ""
    /// The stored hash against which the password was verified; the login fails if that hash has changed since.
    package var hash = Bytes()
    /// The SHA-256 of the token's secret part; the secret itself is not sent to other members.
    package var digest = Bytes()

    package static var empty: Self { Self() }

    package mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure)
    {
        try fields.field(1, &name)
        try fields.field(2, &hash)
        try fields.field(3, &digest)
    }
}

/// Notifies the leader that a token was used; sent only by members.
package struct LoginUsedRequest: FieldMessage, Hashable {
    /// SHA-256 of the token's secret part.
    package var digest = Bytes()

    package static var empty: Self { Self() }

    package mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure)
    {
        try fields.field(1, &digest)
    }
}
