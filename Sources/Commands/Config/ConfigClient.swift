// ConfigClient.swift: reads and changes the cluster settings.
// Belongs here: the steps of a change, and errors for the operator. Never here: what is changed (the commands).

internal import Calls
internal import Diagnostics
internal import Etcd
internal import Glibc
internal import Host
internal import Member
internal import Offline
internal import Transport

struct ConfigClient {
    static let credentialsFlag = CommandFlag(
        "send-credentials", default: "false",
        help:
            "Store this shell's AWS access key, region, endpoint, addressing style and CA bundle on all members. "
            + "With standby-of, store etcdctl's certificate and login instead, which are then the source's."
    )

    private let client: ClusterClient

    /// Longer than a member tries to write to a bucket.
    private static let responseSeconds: UInt64 = 25
    private static let retryMicroseconds: UInt32 = 150_000
    private static let attemptsMax = 5

    init(_ endpoints: EndpointFlags) { client = ClusterClient(endpoints.addingGuessedURLs) }

    init(_ flags: CommandFlags) throws(CommandError) { self.init(try EndpointFlags(flags)) }

    func read() throws(CommandError) -> ConfigResponse { try call(.read, .empty) }

    func survey() throws(CommandError) -> Survey {
        Survey(reports: (try client.call(.report, ReportRequest.empty) as ClusterReport).reports)
    }

    /// Prints what a change would cost, and asks.
    static func confirm(_ consequences: [String], _ flags: CommandFlags) throws(CommandError) {
        for line in consequences { Console.warn(RowText.line(line)) }
        let isConfirmed = try flags.boolean("yes")
        guard consequences.isEmpty || isConfirmed || Console.confirm("Continue?") else {
            throw .refused("nothing was changed; --yes skips the question")
        }
    }

    /// The shell's credentials for a bucket; nil without `credentialsFlag`.
    static func credentials(for place: String?, _ flags: CommandFlags) throws(CommandError)
        -> BucketCredentials?
    {
        guard try flags.boolean(credentialsFlag.name) else { return nil }
        guard let place else {
            throw .usage("--send-credentials needs backup-s3=s3://BUCKET/PREFIX, or standby-of=URL")
        }
        guard let credentials = try BucketCredentials(ofShellFor: place) else {
            throw .refused(
                "--send-credentials needs an access key that does not expire. For a role, give each member its "
                    + "AWS settings, and omit the flag: see S3.md")
        }
        return credentials
    }

    /// Throws unless every member is up, and would follow the setting standby-of.
    static func requireSourceSetting(in survey: Survey) throws(CommandError) {
        guard let member = survey.members.first(where: { $0.report?.config?[.source] == nil })
        else { return }
        throw .refused(
            RowText.line(
                "\(member.name) is down, or runs a release without the setting standby-of: start, upgrade or "
                    + "remove it"))
    }

    /// Commits a change, and waits until the members that respond follow it.
    ///
    /// - Parameters:
    ///   - edit: makes the change out of the present settings; it runs again if another change came first.
    ///   - beforeCommit: runs once every member has accepted a change that needs them all.
    func change(
        secrets: BackupSecrets = .empty, beforeCommit: () throws(CommandError) -> Void = {},
        _ edit: (inout ConfigChange, ConfigRecord) -> Void
    ) throws(CommandError) {
        var change = ConfigChange.empty
        var attempts = 0
        while true {
            let record = try read().record
            change.id = .random(in: 1 ... .max)
            change.generation = record.generation
            change.values = record.values
            change.backup = record.backup
            edit(&change, record)
            attempts += 1
            do throws(CommandError) {
                var response = try call(.propose, change, secrets)
                if response.record.lastChange != change.id {
                    try awaitAcceptance(of: change.id, then: beforeCommit)
                    response = try call(.commit, .with { $0.id = change.id })
                }
                return try awaitMembers(following: response.record.generation)
            } catch .refused(ConfigRecord.overtaken)
                where attempts < Self.attemptsMax && secrets.keys.isEmpty
            {
                usleep(Self.retryMicroseconds)
            }
        }
    }

    private func awaitAcceptance(of id: UInt64, then next: () throws(CommandError) -> Void)
        throws(CommandError)
    {
        var poll = Poll(seconds: Self.responseSeconds)
        do throws(CommandError) {
            while true {
                let response = try read()
                let record = response.record
                let members = response.members
                guard record.proposal.id == id else { throw .refused(ConfigRecord.overtaken) }
                let awaited = record.awaited(among: members.map(\.id))
                guard !awaited.isEmpty else { return try next() }
                let reasons = members.filter { awaited.contains($0.id) }.map { member in
                    (
                        member.hostName,
                        record.proposal.responses.first { $0.member == member.id }?.refusal
                    )
                }
                guard reasons.allSatisfy({ $0.1 != nil }) || !poll.pause() else { continue }
                let absent =
                    "it does not respond, or runs an older release; start, upgrade or remove it"
                let lines = reasons.map { "\n  " + RowText.line("\($0): \($1 ?? absent)") }
                throw .refused(
                    "nothing was changed, because every member must accept this change:\(lines.joined())"
                )
            }
        } catch {
            // If this fails too, the leader drops the proposal later.
            _ = Result { try call(.cancel, .with { $0.id = id }) }
            throw error
        }
    }

    private func awaitMembers(following generation: UInt64) throws(CommandError) {
        var poll = Poll(seconds: Self.responseSeconds)
        var late: [Survey.Member]
        repeat {
            late = try survey().members.filter { $0.report?.config?.generation ?? 0 < generation }
        } while late.contains(where: { $0.report?.config != nil }) && poll.pause()
        for member in late {
            Console.warn(
                RowText.line("martlet: \(member.name) follows the change once it has caught up"))
        }
    }

    /// Waits until the leader encrypts with a key, and has stored the former keys under it; returns whether it has.
    func awaitRecoveryRecord(for recipient: String) throws(CommandError) -> Bool {
        var poll = Poll(seconds: Self.responseSeconds)
        repeat {
            let config = try survey().leader?.report?.config
            if config?.key == recipient, config?.isRecordPending == false, config?.failure == "" {
                return true
            }
        } while poll.pause()
        return false
    }

    private func call(
        _ action: ConfigRequest.Action, _ change: ConfigChange, _ secrets: BackupSecrets = .empty
    )
        throws(CommandError) -> ConfigResponse
    {
        let request = ConfigRequest.with {
            $0.action = action
            $0.change = change
            $0.secrets = secrets
        }
        let response: ConfigResponse = try client.call(
            .config, request,
            unsupported:
                "the leader or this endpoint runs a release without cluster settings, or is not Martlet: "
                + "upgrade all members first"
        ) { error in
            guard error == .refused(EtcdError.administratorRequired.status) else { return nil }
            return
                "this needs the administrator's certificate: run it as root on a member with a managed CA, without "
                + "ETCDCTL_ variables. Otherwise use the admin folder of \"martlet init\", or a certificate that "
                + "--martlet-administrator names"
        }
        guard response.refusal.isEmpty else { throw .refused(RowText.line(response.refusal)) }
        return response
    }
}
