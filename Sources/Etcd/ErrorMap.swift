// ErrorMap.swift: every error text and code that the etcd services send, in one table.
// Belongs here: messages, codes and watch cancel reasons. Never here: when each error occurs.
// Source: etcd's rpctypes/error.go; etcd 3.5.16. Go clients identify errors by their text alone, so never edit one.

package import Calls

/// An error that a client of the KV, Watch, Lease, Maintenance, Cluster or Auth service can get.
///
/// The raw value is the message on the wire. For two errors `code` is Unknown although etcd declares another code,
/// because etcd's server returns them without a gRPC status.
package enum EtcdError: String, Error, CaseIterable, Sendable {
    // KV
    case emptyKey = "etcdserver: key is not provided"
    /// Also returned for a transaction operation that has no request set (rule T7).
    case keyNotFound = "etcdserver: key not found"
    case valueProvided = "etcdserver: value is provided"
    case leaseProvided = "etcdserver: lease is provided"
    case tooManyOperations = "etcdserver: too many operations in txn request"
    case duplicateKey = "etcdserver: duplicate key given in txn request"
    case invalidSortOption = "etcdserver: invalid sort option"
    case compacted = "etcdserver: mvcc: required revision has been compacted"
    case futureRevision = "etcdserver: mvcc: required revision is a future revision"
    case noSpace = "etcdserver: mvcc: database space exceeded"
    case requestTooLarge = "etcdserver: request is too large"
    /// A response exceeds `RangeLimits`; the code and the start of the message match grpc-go.
    case responseTooLarge = "grpc: trying to send message larger than max: ask for fewer keys"
    /// There was no memory for the response to a write.
    case responseDropped =
        "etcdserver: the request was executed, but its response was dropped for lack of memory"
    case rangeStreamSortOrder = "RangeStream does not support custom sort orders"
    case rangeStreamFilter = "RangeStream does not support revision filters"

    // Watch and Lease
    case watchCanceled = "etcdserver: watch canceled"
    case leaseNotFound = "etcdserver: requested lease not found"
    case leaseExists = "etcdserver: lease already exists"
    case leaseTTLTooLarge = "etcdserver: too large lease TTL"
    case notPrimaryLessor = "not a primary lessor"

    // Cluster
    case memberExists = "etcdserver: member ID already exist"
    case peerURLExists = "etcdserver: Peer URLs already exists"
    case notEnoughStartedMembers =
        "etcdserver: re-configuration failed due to not enough started members"
    case memberBadURLs = "etcdserver: given member URLs are invalid"
    case memberNotFound = "etcdserver: member not found"
    case memberNotLearner = "etcdserver: can only promote a learner member"
    case learnerNotReady =
        "etcdserver: can only promote a learner member which is in sync with leader"
    case tooManyLearners = "etcdserver: too many learner members in cluster"
    case unhealthy = "etcdserver: unhealthy cluster"
    /// This and the next three errors occur only with a managed CA.
    case snapshotsGrantRequired =
        "etcdserver: permission denied: this needs a certificate from \"martlet ca issue --grant=snapshots\""
    case operatorGrantRequired =
        "etcdserver: permission denied: this needs the administrator's certificate, or one with --grant=operator"
    case administratorRequired =
        "etcdserver: permission denied: this needs the administrator's certificate"
    case hostNotAdmitted =
        "etcdserver: this host was removed, is a clone, or was never admitted: see \"martlet join\""

    // Maintenance and health
    case badLeaderTransferee = "etcdserver: bad leader transferee"
    case leaderTransferTimeout = "etcdserver: request timed out, leader transfer took too long"
    case unknownMethod = "etcdserver: unknown method"
    case wrongDowngradeVersionFormat = "etcdserver: wrong downgrade target version format"
    case invalidDowngradeVersion = "etcdserver: invalid downgrade target version"
    case clusterVersionUnknown = "etcdserver: cluster version not found during downgrade"
    case downgradeInProgress = "etcdserver: cluster has a downgrade job in progress"
    case noDowngradeInProgress = "etcdserver: no inflight downgrade job"
    case unknownHealthService = "unknown service"

    // Auth
    case rootUserNotFound = "etcdserver: root user does not exist"
    case rootRoleNotGranted = "etcdserver: root user does not have root role"
    case userExists = "etcdserver: user name already exists"
    case userNotFound = "etcdserver: user name not found"
    case roleExists = "etcdserver: role name already exists"
    case roleNotFound = "etcdserver: role name not found"
    case roleNameEmpty = "etcdserver: role name is empty"
    case authenticationFailed = "etcdserver: authentication failed, invalid user ID or password"
    case noPasswordUser =
        "auth: authentication failed, password was given for no password user"
    case permissionNotGiven = "etcdserver: permission not given"
    case roleNotGranted = "etcdserver: role is not granted to the user"
    case permissionNotGranted = "etcdserver: permission is not granted to the role"
    case authNotEnabled = "etcdserver: authentication is not enabled"
    case invalidAuthManagement = "etcdserver: invalid auth management"
    /// Enabling v3 auth overrides the users of API v2, which an anonymous caller must not be able to do.
    case v2AuthEnabled =
        "auth: v2 auth is enabled, and v3 auth would override it: disable v2 auth first"
    /// A login on a member that has only the key for verifying tokens.
    case verifyOnlyKey = "auth: token signing attempted with verify-only key"
    /// bcrypt ignores bytes beyond the 72nd, so a longer password is refused rather than truncated.
    case passwordTooLong = "bcrypt: password length exceeds 72 bytes"
    /// The bcrypt library treats NUL as the end of the password.
    case passwordContainsNUL = "bcrypt: a password must not hold a NUL"
    /// The password hashing queue is full, or this member is stalled; the request had no effect.
    ///
    /// The Go client recognizes this exact message and retries Authenticate (clientv3, isSafeRetryMutableRPC). After an
    /// error such as "no leader", it would abandon its watches.
    case tooManyPasswords = "there is no connection available"
    /// A client-supplied password hash is malformed.
    case invalidPasswordHash = "auth: hashedPassword must be the base64 of a bcrypt hash"
    // Lock and Election
    case sessionExpired = "mutex: session is expired"
    /// The candidate's own key was deleted; in etcd, such a campaign wins.
    case campaignExpired = "election: session is expired"
    case electionNoLeader = "election: no leader"
    case electionNotLeader = "election: not leader"
    case leaderFieldMissing = "\"leader\" field must be provided"

    // Any service: authentication, authorization and availability
    case userNameEmpty = "etcdserver: user name is empty"
    case permissionDenied = "etcdserver: permission denied"
    case invalidAuthToken = "etcdserver: invalid auth token"
    case authRevisionOld = "etcdserver: revision of auth store is old"
    case invalidClientAPIVersion = "etcdserver: invalid client api version"
    case noLeader = "etcdserver: no leader"
    case notLeader = "etcdserver: not leader"
    case leaderChanged = "etcdserver: leader changed"
    case notCapable = "etcdserver: not capable"
    case notSupportedForLearner = "etcdserver: rpc not supported for learner"
    case stopped = "etcdserver: server stopped"
    case timeout = "etcdserver: request timed out"
    case timeoutLeaderFailure =
        "etcdserver: request timed out, possibly due to previous leader failure"
    case timeoutConnectionLost = "etcdserver: request timed out, possibly due to connection lost"
    case timeoutAppliedIndex =
        "etcdserver: request timed out, waiting for the applied index took too long"
    case tooManyRequests = "etcdserver: too many requests"
    case corrupt = "etcdserver: corrupt cluster"
    /// The cluster is a standby or was demoted; `StandbyRecord.refusal` appends which.
    case readOnly = "etcdserver: the cluster is read-only"
    case standbyIncomplete = "etcdserver: this standby has not finished copying its source"
    case sourceNeedsCertificate =
        "etcdserver: permission denied: the source of this standby requires a client certificate"
    case sourceNeedsLogin =
        "etcdserver: permission denied: the source of this standby requires a login, and its users are not copied"
    case sourceClientsUnknown =
        "etcdserver: permission denied: this standby needs --client-crl-file or --martlet-standby-clients=all"
    case sourceManagesCA =
        "etcdserver: permission denied: this standby accepts no certificate from the managed CA of its source"
    case rollbackInProgress = "etcdserver: users and roles cannot change during a rollback"
    case sourceAlarm = "etcdserver: this alarm is the source's: disarm it there"
    case leaseTooLarge =
        "etcdserver: the lease has more keys than this standby could delete at once"
    case canceled = "etcdserver: request canceled"
    case deadlineExceeded = "etcdserver: context deadline exceeded"
    /// The client's deadline expired, or a proposal timed out while no leader was known (rule G8).
    case contextDeadlineExceeded = "context deadline exceeded"

    /// The gRPC code on the wire.
    package var code: GRPCCode {
        switch self {
        case .watchCanceled, .canceled:
            .cancelled
        case .notEnoughStartedMembers, .tooManyRequests, .notPrimaryLessor,
            .leaderTransferTimeout, .unknownMethod, .noPasswordUser, .passwordTooLong,
            .verifyOnlyKey, .sessionExpired, .campaignExpired,
            .electionNoLeader, .electionNotLeader, .leaderFieldMissing:
            .unknown
        case .emptyKey, .keyNotFound, .valueProvided, .leaseProvided, .tooManyOperations,
            .duplicateKey, .invalidSortOption, .requestTooLarge, .memberBadURLs,
            .wrongDowngradeVersionFormat, .invalidDowngradeVersion, .userNameEmpty,
            .authRevisionOld, .invalidClientAPIVersion, .roleNameEmpty, .authenticationFailed,
            .permissionNotGiven, .invalidAuthManagement, .passwordContainsNUL, .invalidPasswordHash:
            .invalidArgument
        case .deadlineExceeded, .contextDeadlineExceeded:
            .deadlineExceeded
        case .leaseNotFound, .memberNotFound, .unknownHealthService:
            .notFound
        case .permissionDenied, .snapshotsGrantRequired, .operatorGrantRequired,
            .administratorRequired, .hostNotAdmitted, .sourceNeedsCertificate, .sourceNeedsLogin,
            .sourceClientsUnknown, .sourceManagesCA:
            .permissionDenied
        case .noSpace, .responseTooLarge, .responseDropped:
            .resourceExhausted
        case .leaseExists, .memberExists, .peerURLExists, .memberNotLearner, .learnerNotReady,
            .tooManyLearners, .badLeaderTransferee, .clusterVersionUnknown,
            .downgradeInProgress, .noDowngradeInProgress, .notLeader, .notCapable,
            .notSupportedForLearner, .rootUserNotFound, .rootRoleNotGranted, .userExists,
            .userNotFound, .roleExists, .roleNotFound, .roleNotGranted, .permissionNotGranted,
            .authNotEnabled, .v2AuthEnabled, .readOnly, .standbyIncomplete, .rollbackInProgress,
            .sourceAlarm, .leaseTooLarge:
            .failedPrecondition
        case .compacted, .futureRevision, .leaseTTLTooLarge:
            .outOfRange
        case .rangeStreamSortOrder, .rangeStreamFilter:
            .unimplemented
        case .unhealthy, .noLeader, .leaderChanged, .stopped, .timeout, .timeoutLeaderFailure,
            .timeoutConnectionLost, .timeoutAppliedIndex, .tooManyPasswords:
            .unavailable
        case .corrupt:
            .dataLoss
        case .invalidAuthToken:
            .unauthenticated
        }
    }

    package var status: RPCStatus {
        RPCStatus(code, rawValue)
    }
}

/// The `cancel_reason` texts of a response that rejects or cancels one watch on a stream.
package enum WatchCancelReason {
    /// A watch id that is in use on the stream (rule W2).
    package static let duplicateWatchID = "mvcc: duplicate watch ID provided on the WatchStream"
    /// A range that holds no key (rule W3).
    package static let emptyRange = "mvcc: watcher range is empty"
    /// A negative start revision (rule W7); a compacted start revision gets an empty reason instead (W6).
    package static let negativeRevision = EtcdError.compacted.rawValue

    /// Returns the reason for a watch that the caller is not authorized to create (rule W20).
    ///
    /// Clients compare the whole text, including grpc-go's error prefix.
    package static func refused(_ status: RPCStatus) -> String {
        "rpc error: code = \(status.code.goName) desc = \(status.message)"
    }
}

extension WireError {
    /// The status of a unary call whose request cannot be decoded; the code matches gRPC's.
    package var unaryStatus: RPCStatus {
        status(prefix: "grpc: error unmarshalling request: ")
    }

    /// The status of a stream on which a message cannot be decoded.
    package var streamStatus: RPCStatus {
        status(prefix: "grpc: failed to unmarshal the received message: ")
    }

    /// Builds the status; a transaction over the decoder's item limit gets the same error as one over max-txn-ops.
    private func status(prefix: String) -> RPCStatus {
        if case .tooManyItems = self { return EtcdError.tooManyOperations.status }
        return RPCStatus(.internal, prefix + description)
    }
}

extension GRPCCode {
    /// The code's name as Go prints it in an error text.
    package var goName: String {
        switch self {
        case .ok: "OK"
        case .cancelled: "Canceled"
        case .unknown: "Unknown"
        case .invalidArgument: "InvalidArgument"
        case .deadlineExceeded: "DeadlineExceeded"
        case .notFound: "NotFound"
        case .alreadyExists: "AlreadyExists"
        case .permissionDenied: "PermissionDenied"
        case .resourceExhausted: "ResourceExhausted"
        case .failedPrecondition: "FailedPrecondition"
        case .aborted: "Aborted"
        case .outOfRange: "OutOfRange"
        case .unimplemented: "Unimplemented"
        case .internal: "Internal"
        case .unavailable: "Unavailable"
        case .dataLoss: "DataLoss"
        case .unauthenticated: "Unauthenticated"
        }
    }
}
