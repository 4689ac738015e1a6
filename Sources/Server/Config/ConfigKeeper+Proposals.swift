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
                setting.isOfBackups == areOfBackups
            else { throw .refused("this member's release lacks one of the settings: upgrade it") }
            do throws(ValueError) {
                valid[setting] = try setting.parse(value.text)
            } catch {
                throw .refused("\(setting.rawValue): expected \(error.expected)")
            }
        }
        return valid
    }

    private func store(_ secrets: BackupSecrets) throws(CommandError) {
        guard secrets != .empty else { return }
        guard let ca else {
            throw .refused(
                "only a cluster with a managed CA stores keys and credentials. Give each member "
                    + (secrets.keys.isEmpty
                        ? "its own AWS settings: see S3.md"
                        : "--martlet-backup-key-file: see Encryption.md"))
        }
        try ca.withFolder { () throws(CommandError) in
            try ca.folder.add(secrets)
            try shareSecrets(in: ca.folder)
        }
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
                ca == nil ? "it lacks --martlet-backup-key-file" : "no member has sent it the key")
        }
    }
}
