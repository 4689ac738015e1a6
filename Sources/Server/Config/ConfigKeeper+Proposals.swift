// ConfigKeeper+Proposals.swift: a member's part in a change of the cluster settings.
// Belongs here: validating a request, accepting or refusing a proposal, recording a key. Never here: who may ask
// (ConfigService.swift), when a proposal is committed (ConfigRecord+Rules.swift).

internal import Backup
internal import Etcd
internal import Host
internal import Machine
internal import Member
internal import Offline
internal import Raft
internal import Services
internal import Settings
internal import Synchronization

/// The proposal that a member has last seen, and its response.
struct ProposalProgress {
    var id: UInt64 = 0
    var since = Tick(milliseconds: 0)
    var refusal: String?
}

extension ConfigKeeper: ConfigPreparer {
    private static let probeNanoseconds: UInt64 = 15_000_000_000
    /// After this time, the command that made a proposal is taken to be gone.
    private static let proposalMillisecondsMax: UInt64 = 600_000

    var verifiesCertificates: Bool { flags.requiresClientCertificate }
    var administrators: [String] { flags.administrators }

    /// The request for the leader is built from nothing, so a client can set no field that the leader trusts.
    func prepare(_ given: ConfigRequest, isVerified: Bool) -> ConfigRequest {
        var request = ConfigRequest.with {
            $0.action = given.action
            $0.change.id = given.change.id
            $0.isVerified = isVerified
            $0.flagBucket = isVerified ? flags.backup.bucket?.description ?? "" : ""
        }
        do throws(CommandError) {
            guard [.read, .propose, .commit, .cancel].contains(given.action),
                given.action == .read || given.change.id != 0
            else { throw .refused("this release does not know the request") }
            guard given.action == .propose else { return request }
            let change = given.change
            let backup = given.change.backup
            request.change.generation = change.generation
            request.change.resumes = change.resumes
            request.change.values = try validated(change.values, areOfBackups: false)
            request.change.backup.values = try validated(backup.values, areOfBackups: true)
            request.change.backup.credentials = String(backup.credentials.prefix(32))
            request.change.backup.key = String(backup.key.prefix(62))
            request.change.source = try change.source.map { (source) throws(CommandError) in
                try validated(source, isVerified: isVerified)
            }
            try store(given.secrets)
        } catch {
            request.refusal = "\(error)"
        }
        return request
    }

    private func validated(_ values: [SettingValue], areOfBackups: Bool) throws(CommandError)
        -> [SettingValue]
    {
        var valid: [SettingValue] = []
        for value in values {
            guard let setting = ClusterSetting(rawValue: value.name),
                setting.isOfBackups == areOfBackups, setting != .source
            else { throw .refused("this member's release lacks one of the settings: upgrade it") }
            valid[setting] = try parse(value.text, as: setting)
        }
        return valid
    }

    private func parse(_ text: String, as setting: ClusterSetting) throws(CommandError)
        -> SettingValue
    {
        do throws(ValueError) {
            return try setting.parse(text)
        } catch {
            throw .refused("\(setting.rawValue): expected \(error.expected)")
        }
    }

    private func validated(_ source: SourceConfig, isVerified: Bool) throws(CommandError)
        -> SourceConfig
    {
        var valid = SourceConfig.empty
        guard !source.text.isEmpty else { return valid }
        valid.text = try parse(source.text, as: .source).text
        valid.credentials = String(source.credentials.prefix(32))
        guard isVerified || valid.isOn == false || !flags.standby.hasCredentials else {
            throw .refused(
                "without certificates or users, anybody could redirect the members' login for their source, so "
                    + "that comes only from flags: see Settings.md")
        }
        return valid
    }

    private func store(_ given: BackupSecrets) throws(CommandError) {
        guard given != .empty else { return }
        guard let secrets else {
            throw .refused(
                "only a cluster with a managed CA, or with --martlet-administrator and a peer certificate for each "
                    + "host, stores keys and credentials. Give each member "
                    + (given.keys.isEmpty
                        ? "its own: see S3.md or Standby.md"
                        : "--martlet-backup-key-file: see Encryption.md"))
        }
        try secrets.add(given)
    }

    // MARK: on the keeper's thread

    func handleProposals(_ state: ClusterRecords.State) {
        let record = state.config
        let proposal = state.config.proposal
        let now = MonotonicClock.now
        if proposal.id != proposals.id { proposals = ProposalProgress(id: proposal.id, since: now) }
        if inbox.status.raft.leader == member, record.timeline != 0 { lead(record) }
        guard proposal.id != 0, inbox.status.raft.leader != nil else { return }
        // A key file can change at any time, whereas a command makes a new proposal for each attempt.
        if proposals.refusal == nil || proposal.isAutomatic {
            do throws(CommandError) {
                try check(proposal, against: record)
                proposals.refusal = ""
            } catch {
                proposals.refusal = String("\(error)".prefix(500))
            }
        }
        let response = ConfigChange.Response.with {
            $0.member = member.rawValue
            $0.refusal = proposals.refusal ?? ""
        }
        guard !proposal.responses.contains(response), !worker.stopping.isTriggered else { return }
        submit(
            .respond,
            .with {
                $0.id = proposal.id
                $0.responses = [response]
            })
    }

    /// Records the key that the members use, so that one without it cannot write plain backups.
    private func lead(_ record: ConfigRecord) {
        let proposal = record.proposal
        guard case .success(var key) = Result(catching: { try wantedKey(for: record) }) else {
            return
        }
        if key == BackupConfig.noKey, !record.requiresKey { key = record.backup.key }
        let isAbandoned =
            proposal.isAutomatic
            ? proposal.backup.key != key
            : MonotonicClock.now.since(proposals.since) > Self.proposalMillisecondsMax
        if proposal.id != 0 {
            if isAbandoned { submit(.cancel, .with { $0.id = proposal.id }) }
        } else if key != record.backup.key {
            let change = ConfigChange.with {
                $0.id = .random(in: 1 ... .max)
                $0.generation = record.generation
                $0.isAutomatic = true
                $0.values = record.values
                $0.backup = record.backup
                $0.backup.key = key
            }
            submit(.propose, change)
        }
    }

    private func submit(_ action: ConfigRequest.Action, _ change: ConfigChange) {
        let request = ConfigRequest.with {
            $0.action = action
            $0.change = change
        }
        inbox.submit(.config(request), as: .member)
    }

    /// Throws unless this member could follow the change.
    private func check(_ change: ConfigChange, against record: ConfigRecord) throws(CommandError) {
        let old = record.backup
        let new = change.backup
        if let id = change.source?.credentials, !id.isEmpty,
            try secrets?.folder.sourceCredentials(id) == nil
        {
            throw .refused(
                "\(Self.missingSourceCredentials): run \"martlet config set standby-of=URL --send-credentials\""
            )
        }
        if new.key != old.key { try check(key: new) }
        let isNewKey = new.key != old.key && new.hasKey && !change.isAutomatic
        guard new.values != old.values || new.credentials != old.credentials || isNewKey else {
            return
        }
        let wanted = permittedFlags(record).overridden(by: new.values).backup
        let settings = try completing(wanted, with: new)
        guard settings.isContinuous == wanted.isContinuous else {
            throw .refused("a continuous backup needs backup-s3, or the flag --martlet-backup-dir")
        }
        guard settings.bucket != nil else { return }
        guard settings.isContinuous || !settings.directory.isEmpty else {
            throw .refused(
                "nothing would be uploaded: add backup-continuous=true, or the flag --martlet-backup-dir"
            )
        }
        let isEncrypted = new.hasKey || !flags.backup.keyFile.isEmpty
        let isNew = isNewKey || !change.resumes && new.values[.bucket] != old.values[.bucket]
        let failures = Parallel<String>.map(
            [settings], until: MonotonicClock.nanoseconds + Self.probeNanoseconds
        ) {
            [backups, stopping = worker.stopping] settings in
            backups.probe(settings, isEncrypted: isEncrypted, isNew: isNew, stopping: stopping)
                ?? ""
        }
        let failure = failures[0] ?? "the bucket does not respond"
        guard failure.isEmpty else { throw .refused(failure) }
    }

    private func check(key config: BackupConfig) throws(CommandError) {
        let held = try heldKeys().map(\.recipient)
        guard flags.backup.keyFile.isEmpty else {
            guard held[0] != config.key else { return }
            throw .refused(
                config.hasKey
                    ? "its --martlet-backup-key-file begins with another key"
                    : "it has --martlet-backup-key-file: restart it without that flag")
        }
        guard !config.hasKey || held.contains(config.key) else {
            throw .refused(
                secrets == nil
                    ? "it lacks --martlet-backup-key-file or --martlet-administrator"
                    : "no member has sent it the key")
        }
    }
}
