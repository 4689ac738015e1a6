// SourceClient+Witness.swift: marks the source, so that a connection can tell it from a cluster with the same ID.
// Belongs here: the life of a `SourceWitness`. Never here: the relay's check of it (SourceLink.swift).

internal import Calls
internal import Etcd
internal import Member
internal import Settings
internal import Storage

extension StandbyRecord {
    /// Whether a new connection must find the witness, because the source has no later put that could serve.
    var needsWitness: Bool {
        #if SIMULATION
            if StandbyBug.separateClusterAccepted.isPlanted { return false }
        #endif
        return rollback.isActive || relays && witness.revision > 0
    }
}

extension SourceClient {
    /// About ten years, and unusual enough to identify a witness that a failure has left behind.
    static let witnessSeconds: Int64 = 314_159_265
    static let separateCluster =
        "it has the source's ID, but is a separate cluster: restore etcd with one --initial-cluster for all members"

    /// Grants a new witness, for which every member makes a new connection.
    func grantWitness() throws(StandbyFailure) {
        let former = store.record.witness
        let lease: ReceivedLeaseResponse = try call(
            .leaseGrant, LeaseGrantRequest.with { $0.ttl = Self.witnessSeconds }.encoded())
        let revision = try header().revision
        try store.apply(
            .witness(
                .with {
                    $0.lease = lease.id
                    $0.revision = revision
                }))
        if former.revision > 0, former.lease != lease.id { try revoke(former.lease) }
    }

    /// Only a put replaces the witness, because the same leases expire in all clusters from one snapshot.
    func revokeWitnessIfObsolete() throws(StandbyFailure) {
        let witness = store.record.witness
        guard witness.revision > 0 else { return }
        if store.record.relays {
            guard store.revision > witness.revision else { return }
            let put = try store.read { (keys, _) throws(StorageError) in
                try keys.newestPuts(among: 16).first
            }
            guard let put, put.record.revision.main > witness.revision else { return }
        }
        try store.apply(.witness(.with { $0.lease = witness.lease }))
        try revoke(witness.lease)
    }

    func hasWitness() throws(StandbyFailure) -> Bool {
        try !leases([store.record.witness.lease]).isEmpty
    }

    /// Names another endpoint that lacks the new witness; a member that is down is checked when it is first used.
    ///
    /// - Parameter revision: the one that every member must have, if nobody writes to the source.
    func findSeparateCluster(at revision: Int64? = nil) throws(StandbyFailure) -> String? {
        for other in store.options.settings.endpoints where other != endpoint {
            do throws(StandbyFailure) {
                let client = try SourceClient(other, for: store)
                let theirs = try client.header().revision
                guard try client.hasWitness() else {
                    return "\(endpoint) and \(other) are separate clusters: restore etcd with one "
                        + "--initial-cluster for all members"
                }
                if let revision, theirs != revision {
                    return
                        "\(endpoint) is at revision \(revision), and \(other) at \(theirs): restore all members "
                        + "of etcd from one snapshot, and let no client use it"
                }
            } catch {
                guard error.isTransient else { throw error }
                // Clients will use that endpoint too. grpc-proxy lists only itself, without a header.
                let list: BootstrapResponse = try call(.memberList)
                guard list.members.count == 1, list.clusterID != 0 else { continue }
                return
                    "\(endpoint) is a cluster of one member, and \(other) does not respond: restore etcd with one "
                    + "--initial-cluster for all members, or correct its URLs"
            }
        }
        return nil
    }

    /// Revokes a lease unless it has ended.
    func revoke(_ lease: Int64) throws(StandbyFailure) {
        do throws(StandbyFailure) {
            _ =
                try call(.leaseRevoke, LeaseRevokeRequest.with { $0.id = lease }.encoded())
                as ReceivedHeaderResponse
        } catch .refused(let status) where status.isAny(of: .leaseNotFound) {
            return
        }
    }
}
