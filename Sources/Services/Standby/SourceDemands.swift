// SourceDemands.swift: keeps a standby from serving clients that its source would refuse.
// Belongs here: who is refused. Never here: proving what the source demands (SourceClient+Demands.swift).

internal import Calls
internal import Etcd
internal import Member
internal import Raft
internal import Storage

/// Confined to its event loop.
final class SourceDemands {
    /// Everything that decides about a caller; the default refuses nobody.
    struct Rules: Equatable {
        fileprivate var needsCertificate = false
        fileprivate var needsLogin = false
        /// By the key digest of a CA.
        fileprivate var refusals: [String: EtcdError] = [:]

        /// Nil if the source would show the caller its data; a managed CA's administrator has the disk anyway.
        func refusal(of credentials: Credentials) -> EtcdError? {
            guard credentials.rights != .administrator else { return nil }
            if needsCertificate {
                guard let issuer = credentials.issuer else { return .sourceNeedsCertificate }
                if let refusal = refusals[issuer] { return refusal }
            }
            return needsLogin ? .sourceNeedsLogin : nil
        }
    }

    private let context: ServiceContext
    private var record = StandbyRecord.empty
    /// The applied index at which the record was read.
    private var index: LogIndex?

    init(context: ServiceContext) { self.context = context }

    /// Whether the cluster is read-only, so that `check` may refuse a client.
    var mayApply: Bool { context.status.published.access != .readWrite }

    func check(_ credentials: Credentials) throws(CallFailure) {
        if let refusal = try rules().refusal(of: credentials) { throw CallFailure(refusal) }
    }

    func rules() throws(CallFailure) -> Rules {
        var rules = Rules()
        guard mayApply else { return rules }
        try refresh()
        rules.needsCertificate = record.sourceNeedsCertificate
        rules.needsLogin = record.sourceNeedsLogin && !context.status.published.authMark.isEnabled
        let filter = context.limits.clientFilter
        if let refusal = filter.refusal(by: record) {
            for issuer in filter.authorities(in: record) { rules.refusals[issuer] = refusal }
        }
        return rules
    }

    private func refresh() throws(CallFailure) {
        let applied = context.status.published.applied
        guard applied != index, context.status.published.totalBytes > 0 else { return }
        record = try context.reading { (keys, _) throws(StorageError) in
            try StandbyRecord(storedOn: keys.connection).demands
        }
        index = applied
    }
}
