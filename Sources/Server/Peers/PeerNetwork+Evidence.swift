// PeerNetwork+Evidence.swift: checks peers' hellos and requests for evidence of data that this member lacks.
// Belongs here: calling the checks. Never here: the checks themselves (Supersession.swift, MigrationVote.swift), acting
// on the result (PeerEvidence.swift).

internal import Calls
internal import Etcd
internal import Logging
internal import Member
internal import Storage
internal import Transport

extension PeerNetwork {
    /// Checks a connecting peer's hello for evidence of newer data, whether or not the peer will be admitted.
    func examine(_ hello: PeerHello, showing certificate: PeerCertificate?) {
        if let found = directory.detectSupersession(hello, presenting: certificate, by: ownIdentity)
        {
            evidence?.stop(for: found)
        } else if hello.clusterID == identity.clusterID, directory.isFromOtherMigration(hello) {
            evidence?.contest(
                by: hello.sender,
                "a member has data of another migration from etcd; this member will serve only with a quorum"
            )
        }
    }

    /// Rechecks the hellos of connected peers that were admitted with an ID or URL that the member table lacks.
    ///
    /// A hello that arrived just before this member became leader did not count as evidence, and is not sent again.
    func examineAgain() {
        for connection in accepted where directory.isProvisionalPeer(connection.peer) {
            guard let hello = connection.hello else { continue }
            examine(hello, showing: connection.certificate)
        }
    }

    /// Responds to a member that is waiting to migrate etcd's data.
    func respondToMigration(_ bytes: [UInt8], _ connection: PeerConnection) throws(WireError) {
        let migration = directory.migrationState
        let request = try MigrationRequest(decoding: bytes)
        if let found = directory.detectSupersession(
            request, presenting: connection.certificate, by: ownIdentity)
        {
            evidence?.stop(for: found)
        } else if request.clusterID == identity.clusterID,
            migration?.lacksEntries(of: request) ?? (directory.initialMemberCount > 0)
        {
            evidence?.contest(
                by: request.sender,
                """
                a member with the same cluster ID has etcd data that this cluster lacks; this member will serve \
                only with a quorum. If that data is newer, stop this member and move its data directory away
                """)
        }
        sendResponse(connection, try migration?.respond(to: bytes, by: ownIdentity))
    }
}
