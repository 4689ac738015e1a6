// SourceClients.swift: which clients of its source a standby with a managed CA accepts.
// Belongs here: the operator's statement, which no call to the source can replace. Never here: storing it
// (CreateCommand.swift, ConfirmCommands.swift).

internal import Etcd
internal import Offline
internal import Transport

struct SourceClients {
    static let flags = [
        CommandFlag(
            "source-clients", default: "",
            help:
                "Which certificates from the CA of the source's clients are accepted: all, or none."
        ),
        CommandFlag(
            "client-crl-file", default: "",
            help:
                "The source's revocation list. The certificates that it does not list are accepted."
        ),
    ]

    /// Empty if no client of the source is accepted.
    private(set) var authorities: [Certificate] = []
    private(set) var revocations = CARecord.Revocations.empty

    init() {}

    init(of source: NewSource, _ flags: CommandFlags) throws(CommandError) {
        guard flags.text("source-clients") != "none" else {
            try flags.refuse(["client-crl-file"], "contradicts --source-clients=none")
            return
        }
        let given = try Self.revocations(in: flags)
        guard !source.managesCA else {
            guard given != nil else { return }
            throw .refused(
                "nothing was changed. The source has a managed CA, whose grants and withdrawals a standby cannot "
                    + "follow, so it accepts none of its certificates. Omit that flag, and give each application a "
                    + "second certificate with \"martlet ca issue\" on the standby")
        }
        let candidates = source.clientCAs
        guard !candidates.isEmpty else {
            guard flags.isGiven("client-crl-file") else { return }
            throw .refused(
                "no CA in --cacert has signed --cert, so the CA of the source's clients is not known"
            )
        }
        guard let given else {
            throw .refused(
                """
                nothing was changed. The source has client certificates, and cannot be asked which of them it refuses. \
                Add one of these flags:
                  --client-crl-file=FILE   accept all but those in the source's revocation list
                  --source-clients=all     accept all, because the source has revoked or excluded none
                  --source-clients=none    accept only certificates from "martlet ca issue"
                """)
        }
        authorities = candidates
        revocations = given
    }

    /// What the flags say is revoked; nil if they say nothing.
    static func revocations(in flags: CommandFlags) throws(CommandError) -> CARecord.Revocations? {
        guard !flags.isGiven("source-clients") || flags.text("source-clients") == "all" else {
            throw .usage("--source-clients must be all or none")
        }
        guard flags.isGiven("client-crl-file") else {
            return flags.isGiven("source-clients") ? .empty : nil
        }
        let file = flags.text("client-crl-file")
        let serials = Set(try refusingOnError { try RevocationLists.serials(in: file) })
        guard serials.count <= CARecord.Revocations.serialsMax else {
            throw .refused(
                "\(file) revokes more than \(CARecord.Revocations.serialsMax) certificates: accept none of the "
                    + "source's, and issue new ones")
        }
        return .with { $0.serials = serials.sorted() }
    }
}
