// Caller.swift: the credentials and authenticated identity of a request's sender.
// Belongs here: plain values. Never here: authentication (LoopAuth.swift), authorization (AccessTable.swift).
// Source: Rules.md G10, A13; RequestHeader.username and auth_revision of etcd's raft_internal.proto.

package import Calls

/// The credentials that a call presents.
package struct Credentials: Equatable, Sendable {
    /// The token in the call's metadata, if any.
    package var token: String?
    /// The common name of the client's verified certificate, if certificate authentication is enabled.
    package var commonName: String?
    /// The key digest of the CA of the connection's certificate, even if that names no user; nil without one.
    package private(set) var issuer: String?
    /// Whether that certificate is from another CA than the managed one, and so names only a user.
    package private(set) var isGuest = false
    /// What that certificate allows; only a member with a managed CA checks this.
    package private(set) var rights = Rights.application
    /// A user that this member acts as, without a token, to clean up after that user's call; clients cannot set it.
    package var formerUser: String?

    package init(token: String? = nil, commonName: String? = nil, formerUser: String? = nil) {
        self.token = token
        self.commonName = commonName
        self.formerUser = formerUser
    }

    /// The credentials of a connection; the caller decides whether its certificate names a user.
    package init(of peer: PeerInfo, token: String? = nil, commonName: String? = nil) {
        self.init(token: token, commonName: commonName)
        issuer = peer.certificateIssuer
        isGuest = peer.isGuest
        rights = peer.rights
    }

    /// The same connection with another login.
    package func naming(token: String?, commonName: String? = nil) -> Credentials {
        var credentials = self
        credentials.token = token
        credentials.commonName = commonName
        return credentials
    }
}

/// An authenticated user; it is a class so that a request needs only a pointer to hold it.
package final class Caller: Sendable {
    /// The user's name, UTF-8.
    package let name: [UInt8]
    /// The auth revision at authentication; after any later auth change, key access is refused.
    let revision: UInt64

    package init(name: [UInt8], revision: UInt64) {
        self.name = name
        self.revision = revision
    }
}

/// On whose behalf a request executes.
package enum Principal: Sendable {
    /// Unauthenticated; with authentication enabled, requests that need a user are refused.
    case anonymous
    case user(Caller)
    /// An internal request that a member issues itself.
    case member

    package var caller: Caller? {
        if case .user(let caller) = self { return caller }
        return nil
    }
}
