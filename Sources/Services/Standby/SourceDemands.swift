// SourceDemands.swift: keeps a standby from serving clients that its source would refuse.
// Belongs here: who is refused. Never here: proving what the source demands (SourceFollower.swift).

internal import Calls
internal import Etcd
internal import Member
internal import Raft
internal import Storage

/// Confined to its event loop.
final class SourceDemands {
    private let context: ServiceContext
    private var needsCertificate = false
    private var needsLogin = false
    /// The applied index at which they were read.
    private var index: LogIndex?

    init(context: ServiceContext) { self.context = context }

    /// Whether the cluster is read-only, so that `check` may refuse a client.
    var mayApply: Bool { context.status.published.access != .readWrite }

    /// Refuses a caller to whom the source would show no data; a managed CA's administrator has the disk anyway.
    func check(_ credentials: Credentials) throws(CallFailure) {
        guard mayApply, credentials.rights != .administrator else { return }
        let hasUsers = context.status.published.authMark.isEnabled
        guard !credentials.hasCertificate || !hasUsers else { return }
        try refresh()
        if needsCertificate, !credentials.hasCertificate {
            throw CallFailure(.sourceNeedsCertificate)
        }
        if needsLogin, !hasUsers { throw CallFailure(.sourceNeedsLogin) }
    }

    private func refresh() throws(CallFailure) {
        let applied = context.status.published.applied
        guard applied != index, context.status.published.totalBytes > 0 else { return }
        let record = try context.reading { (keys, _) throws(StorageError) in
            try StandbyRecord(storedOn: keys.connection)
        }
        // A demoted cluster has its own data.
        needsCertificate = record.sourceNeedsCertificate && record.phase != .demoted
        needsLogin = record.sourceNeedsLogin && record.phase != .demoted
        index = applied
    }
}
