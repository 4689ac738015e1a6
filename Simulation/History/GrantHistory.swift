// GrantHistory.swift: permissions granted and revoked, and the requests that users made under them.
// Belongs here: the record. Never here: checking it (Checkers/GrantChecker.swift).
// Permissions cover disjoint key ranges and each is granted once, so at most one permission can allow a request.

/// Permissions and their use; times as in `Operation`.
package struct GrantHistory: Sendable {
    /// What a permission allows (etcd auth.proto, Permission.Type).
    package enum Kind: Int32, Sendable, CaseIterable {
        case read = 0
        case write, readWrite

        package func covers(_ need: Kind) -> Bool { self == .readWrite || self == need }
    }

    /// One permission of one user.
    package struct Grant: Sendable {
        package let user: Int
        package let kind: Kind
        package let span: KeySpan
        /// When the grant was acknowledged to the administrator; nil until then.
        package var grantedAt: UInt64?
        /// The store revision when the grant took effect; any higher revision is after the grant.
        package var grantedRevision: Int64?
        /// When the administrator first requested the revocation.
        package var revokeBegan: UInt64?
        /// When the revocation was acknowledged to the administrator.
        package var revokedAt: UInt64?
        /// The store revision when the revocation took effect; any higher revision is after the revocation.
        package var revokedRevision: Int64?
        /// Whether an attempt to grant had an unknown outcome, and so may still be applied after the revocation.
        package var isUncertain = false

        package init(user: Int, kind: Kind, span: KeySpan) {
            self.user = user
            self.kind = kind
            self.span = span
        }
    }

    /// A user's call that was either served or denied for lack of permission.
    package struct Use: Sendable {
        package let user: Int
        package let invoked: UInt64
        package let ended: UInt64
        /// The index in `grants` of the permission that covers the requested keys.
        package let grant: Int
        package let need: Kind
        /// Whether the call also needs access that no permission gives.
        package let exceedsGrant: Bool
        /// Whether the member may respond from its local state, however stale.
        package let isLocal: Bool
        /// The revision of the response; nil if the call was denied.
        package let revision: Int64?
        /// A description of the request, for reports.
        package let text: String
        /// The revision at which the call was denied; nil if the response does not include one.
        package var refusedRevision: Int64?
    }

    /// A login that succeeded with a wrong password, or whose token was later rejected.
    package struct SuspectLogin: Sendable {
        package let user: Int
        package let requestedAt: UInt64
        /// When the suspect response arrived.
        package let ended: UInt64
        /// True if a wrong password was accepted; false if the token was rejected.
        package let hasWrongPassword: Bool
    }

    package var grants: [Grant] = []
    package var uses: [Use] = []
    package var suspectLogins: [SuspectLogin] = []
    /// Periods in which auth may have been disabled; the last one may be open-ended.
    ///
    /// `revision` is the store revision at the end of the period. A member behind it may still have auth disabled.
    package var authDisabledPeriods: [(from: UInt64, to: UInt64?, revision: Int64)] = [(0, nil, 0)]

    package init() {}
}
