// PeerNetwork+Evidence.swift: hellos and requests of peers that show data which this member lacks.
// Belongs here: passing them to the decisions. Never here: the decisions (Supersession.swift, MigrationVote.swift),
// what follows from them (PeerEvidence.swift).

internal import Calls
internal import Etcd
internal import Logging
internal import Member
internal import Storage
internal import Transport

extension PeerNetwork {
    /// Looks at the hello of a member that connects, whether or not it will be admitted.
    func examine(_ hello: PeerHello, showing certificate: PeerCertificate?) {
        if let found = directory.detectSupersession(hello, presenting: certificate, by: ownIdentity) {
            evidence?.stop(for: found)
        } else if hello.clusterID == identity.clusterID, directory.isFromOtherMigration(hello) {
            evidence?.contest(
                by: hello.from,
                "a member has data of another migration from etcd; this member will serve only with a quorum"
            )
        }
    }

    /// Looks again at the hellos of connected members that this one does not know.
    ///
    /// A hello that arrived just before this member began to lead was no evidence yet, and its sender has no reason to
    /// connect again.
    func examineAgain() {
        for connection in accepted where directory.isProvisionalPeer(connection.member) {
            guard let hello = connection.hello else { continue }
            examine(hello, showing: connection.certificate)
        }
    }

    /// Answers a member that waits to migrate etcd's data.
    func respondToMigration(_ bytes: [UInt8], _ connection: PeerConnection) throws(WireError) {
        let migration = directory.migrationState
        let request = try MigrationRequest(decoding: bytes)
        if let found = directory.detectSupersession(request, presenting: connection.certificate, by: ownIdentity) {
            evidence?.stop(for: found)
        } else if request.clusterID == identity.clusterID,
            migration?.lacksEntries(of: request) ?? (directory.initialMemberCount > 0)
        {
            evidence?.contest(
                by: request.from,
                """
                a member with the same cluster ID has etcd data that this cluster lacks; this member will serve \
                only with a quorum. If that data is newer, stop this member and move its data directory away
                """)
        }
        sendResponse(connection, try migration?.respond(to: bytes, by: ownIdentity))
    }
}
