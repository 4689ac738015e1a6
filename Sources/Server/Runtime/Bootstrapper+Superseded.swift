// Bootstrapper+Superseded.swift: a start on a directory whose store a peer has shown not to be the cluster's.
// Belongs here: refusing it, or rejoining. Never here: the files (SupersededStore.swift), the evidence
// (Supersession.swift).

internal import Logging
internal import Member
internal import Offline
internal import Settings
internal import Storage

extension Bootstrapper {
    /// Rejoins under a new id if the flags ask for that, and refuses any other start; nil without the marker file.
    func rejoinIfSuperseded() throws(NodeError) -> StoredIdentity? {
        let evidence = try ServerNode.storing(in: directory) { () throws(StorageError) in
            try directory.supersession()
        }
        guard let evidence else { return nil }
        guard configuration.initialClusterState == .existing, configuration.initialCluster.count > 1
        else { throw .bootstrap(.superseded(evidence, marker: directory.supersededPath)) }
        // The store stays in place until the cluster has accepted this member.
        let joined: StoredIdentity
        do throws(BootstrapError) {
            joined = try begin()
        } catch {
            throw .bootstrap(error)
        }
        do throws(OfflineError) {
            if let kept = try SupersededStore.setAside(in: directory) {
                logger.warning(
                    "kept the database that this member served alone: its writes are not in the cluster",
                    metadata: ["file": "\(kept)"])
            }
        } catch {
            throw .takeover(error)
        }
        try ServerNode.storing(in: directory) { () throws(StorageError) in
            try directory.found(joined)
        }
        return joined
    }
}
