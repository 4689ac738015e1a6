// ConfigKeeper.swift: makes a member follow the cluster settings, without a restart.
// Belongs here: the thread, choosing the key, reporting. Never here: secrets (SecretStore.swift), proposals
// (ConfigKeeper+Proposals.swift), running backups (Backups.swift), the record's rules (ConfigRecord+Rules.swift).
// Invariant: a member that should encrypt and cannot writes no backup at all.

internal import Backup
internal import Diagnostics
internal import Etcd
internal import Host
internal import Logging
internal import Machine
internal import Member
internal import Offline
internal import Raft
internal import Settings
internal import Storage
internal import Synchronization

final class ConfigKeeper: @unchecked Sendable {
    // @unchecked Sendable: the variables belong to the thread once it runs.

    let flags: Configuration
    /// Nil unless the member manages a CA.
    let ca: CAKeeper?
    /// Nil unless the member stores secrets.
    let secrets: SecretStore?
    let backups: Backups
    let standby: StandbyThread
    let inbox: ReplicaInbox
    let member: MemberID
    let logger: Logger
    let worker = Worker("settings")
    var proposals = ProposalProgress()
    var source: FollowedSource
    var login: LoginCheck

    private let directory: DataDirectory
    let observer: MemberObserver
    private let audit: AuditLog?
    private var client: BootstrapClient
    private var followed: ClusterRecords.State?
    private var failure = ""
    private var loggedFailure = ""
    /// Why the audit log cannot be opened, or the downgrade cannot be prevented.
    private var accessFailure = ""
    private var recovery = RecoveryThread.State()
    private var nextCheck = Tick(milliseconds: 0)

    /// The first check waits for the replica to start.
    private static let startMilliseconds: UInt64 = 500
    /// How often a key file is read again, and a failure retried.
    private static let checkMilliseconds: UInt64 = 5000
    private static let idleCheckMilliseconds: UInt64 = 60_000

    /// Applies the settings in the database, as far as that needs no other member.
    init(
        flags: Configuration, directory: DataDirectory, backups: Backups, ca: CAKeeper?,
        standby: StandbyThread, client: BootstrapClient, observer: MemberObserver, audit: AuditLog?
    ) {
        self.flags = flags
        self.directory = directory
        self.backups = backups
        self.ca = ca
        self.standby = standby
        secrets = SecretStore(flags, ca: ca)
        source = FollowedSource(settings: StandbySettings(), misconfiguration: nil)
        login = LoginCheck(backups.store.pages)
        inbox = backups.inbox
        member = backups.identity.member
        logger = backups.logger
        self.client = client
        self.observer = observer
        self.audit = audit
        self.client.failureLevel = .debug
        self.client.stopping = worker.stopping
        backups.recoveryChanged = worker.wake
        follow(backups.records.current)
    }

    func start() {
        backups.start()
        nextCheck = MonotonicClock.now.advanced(milliseconds: Self.startMilliseconds)
        worker.startRepeating { [self] in step() }
    }

    func stop() { worker.stop() }

    /// Returns the milliseconds until the next check.
    private func step() -> UInt64 {
        // A wake-up follows once the records can be read again.
        guard let state = backups.records.current else { return Self.checkMilliseconds }
        let isDue = MonotonicClock.now >= nextCheck
        if isDue || state != followed || backups.recoveryState != recovery {
            fetchSecrets(for: state)
            follow(state)
            if exchange(&loggedFailure, with: failure) != failure, !failure.isEmpty {
                logger.error(
                    "cannot write backups as they are configured", metadata: ["error": "\(failure)"]
                )
            }
            handleProposals(state)
            let next = MonotonicClock.now.advanced(milliseconds: pause(after: state.config))
            nextCheck = isDue ? next : min(nextCheck, next)
        }
        return nextCheck.since(MonotonicClock.now)
    }

    /// The milliseconds until the next check, unless the records change.
    private func pause(after record: ConfigRecord) -> UInt64 {
        guard record.proposal.id == 0, record.timeline != 0, inbox.status.replica.incarnation != 0
        else { return 1000 }
        let readsFiles = secrets != nil || !flags.backup.keyFile.isEmpty
        return readsFiles || !failure.isEmpty || !accessFailure.isEmpty
            ? Self.checkMilliseconds : Self.idleCheckMilliseconds
    }

    // MARK: following the record

    private func follow(_ state: ClusterRecords.State?) {
        let record = state?.config ?? .empty
        var effective = permittedFlags(record).overridden(by: record.allValues)
        followSource(of: state, in: &effective)
        if let state { followAccess(state, in: &effective) }
        var plan = Backups.Plan(record, settings: effective.backup)
        var failure = ""
        do throws(CommandError) {
            guard let state else { throw .refused("its database cannot be read") }
            try storeCopy(of: record)
            plan.keys = try keys(for: record)
            // The mark precedes this member's acceptance of a key, and so the commit.
            let isProposed = secrets != nil && record.proposal.backup.hasKey
            try mark(isEncrypted: !plan.keys.isEmpty || record.requiresKey || isProposed)
            if !record.backup.values.isEmpty { try checkIsNoClone(state) }
            plan.settings = try completing(effective.backup, with: record.backup)
            effective.backup = plan.settings
            try refusingOnError { try backups.follow(plan) }
        } catch {
            failure = "\(error)"
            if record.requiresKey { _ = Result { try mark(isEncrypted: true) } }
            backups.suspend()
        }
        if let before = followed?.config, record.generation > before.generation {
            logChange(from: before, to: record)
        }
        self.failure = failure
        followed = state
        recovery = backups.recoveryState
        inbox.status.settings.follow(record, archiveLocation: effective.backup.archiveLocation)
        observer.follow(
            effective, report(state ?? ClusterRecords.State(), effective, key: plan.keys.first),
            source: source, login: login.verdict)
    }

    /// Keeps out older releases that would admit more clients, and turns the audit log on or off.
    private func followAccess(_ state: ClusterRecords.State, in effective: inout Configuration) {
        var failures: [String] = []
        let copy = ca?.view.withLock { $0.record }
        if [state.ca, copy].contains(where: { $0?.listing ?? .unused != .unused }), ca != nil {
            inbox.status.settings.listsKeys = true
        }
        do throws(StorageError) {
            if inbox.status.settings.listsKeys { try directory.set(\.listsKeys, to: true) }
            // A database without tables says nothing about the source.
            if state.ca != nil {
                try directory.set(\.refusesClients, to: refusesClients(in: state))
            }
        } catch {
            failures.append("cannot mark the data directory: \(error)")
        }
        do throws(FileFailure) { try audit?.follow(effective.auditLogOutput) } catch {
            failures.append("cannot open the audit log: \(error)")
            effective.auditLogOutput = nil
        }
        let text = failures.joined(separator: "; ")
        if exchange(&accessFailure, with: text) != text, !text.isEmpty { logger.error("\(text)") }
    }

    /// The flags, without a bucket or a directory that has the backups which a rehearsal was restored from.
    func permittedFlags(_ record: ConfigRecord) -> Configuration {
        #if SIMULATION
            if RestoreBug.copyFollowsFlags.isPlanted { return flags }
        #endif
        var permitted = flags
        let isOriginal = { (place: String) in
            !record.originalPlaces.isEmpty
                && record.originalPlaces.contains(ArchiveLocation.canonical(place))
        }
        if let bucket = flags.backup.bucket, isOriginal(bucket.description) {
            permitted.backup.bucket = nil
            permitted.backup.isContinuous = false
        }
        if isOriginal(flags.backup.directory) { permitted.backup.directory = "" }
        return permitted
    }

    private func mark(isEncrypted: Bool) throws(CommandError) {
        try refusingOnError { try directory.set(\.encryptsBackups, to: isEncrypted) }
    }

    /// A sole member at an address that its cluster does not list may be a copy of the real one.
    func checkIsNoClone(_ state: ClusterRecords.State) throws(CommandError) {
        let own = flags.initialAdvertisePeerURLs.map(\.description)
        guard state.members.map(\.id) == [member.rawValue],
            !state.members[0].peerURLs.contains(where: own.contains)
        else { return }
        throw .refused(
            "it may be a clone, because the member list lacks its --initial-advertise-peer-urls")
    }

    /// Adds the stored credentials, and turns the archive off if it has no place.
    func completing(_ settings: BackupSettings, with config: BackupConfig) throws(CommandError)
        -> BackupSettings
    {
        var settings = settings
        if settings.bucket == nil, settings.directory.isEmpty { settings.isContinuous = false }
        guard !config.credentials.isEmpty else { return settings }
        guard let credentials = try secrets?.folder.credentials(config.credentials) else {
            throw .refused("it lacks the bucket's stored credentials")
        }
        settings.bucketEnvironment = credentials.environment
        return settings
    }

    // MARK: keys

    /// The keys in this member's file.
    func heldKeys() throws(CommandError) -> [RecoveryKey] {
        guard flags.backup.keyFile.isEmpty else {
            return try RecoveryKey.all(inFile: flags.backup.keyFile)
        }
        return try secrets?.folder.recoveryKeys() ?? []
    }

    /// The key that the record should have; this host's copy knows of changes since a restored backup was made.
    func wantedKey(for record: ConfigRecord) throws(CommandError) -> String {
        guard flags.backup.keyFile.isEmpty else { return try heldKeys()[0].recipient }
        let copy = try secrets?.folder.backupConfig().key ?? ""
        return [record.backup.key, copy, record.inherited.key].first { !$0.isEmpty } ?? ""
    }

    /// The key that encrypts, followed by the others; none for plain backups.
    private func keys(for record: ConfigRecord) throws(CommandError) -> [RecoveryKey] {
        let recipient = record.backup.hasKey ? record.backup.key : try wantedKey(for: record)
        guard !recipient.isEmpty, recipient != BackupConfig.noKey else { return [] }
        let held = try heldKeys()
        guard let key = held.first(where: { $0.recipient == recipient }) else {
            throw .refused("backups are encrypted, and it lacks the recovery key of \(recipient)")
        }
        return [key].adding(held)
    }

    /// Updates this host's copy of the backup settings, once a restored cluster has taken what is newer in it.
    private func storeCopy(of record: ConfigRecord) throws(CommandError) {
        guard let secrets, record.timeline != 0 else { return }
        let stored = try secrets.folder.backupConfig()
        let leader = inbox.status.raft.leader
        // Only the leader's copy counts, because a host that returns later must not undo the operator's decision.
        guard record.inheriting(stored) == record || leader != nil && leader != member else {
            let request = ConfigRequest.with {
                $0.action = .inherit
                $0.copy = stored
            }
            if leader == member { inbox.submit(.config(request), as: .member) }
            return
        }
        var copy = record.copy
        if copy.key.isEmpty { copy.key = stored.key }
        try secrets.withFolder { [copy] (folder) throws(CommandError) in try folder.store(copy) }
    }

    /// `follow` reports what stays missing.
    private func fetchSecrets(for state: ClusterRecords.State) {
        do throws(CommandError) {
            try secrets?.fetch(
                for: state, keyFileKeys: flags.backup.keyFile.isEmpty ? nil : try heldKeys(),
                as: member, by: client)
        } catch {
            logger.debug("cannot store the cluster's secrets", metadata: ["error": "\(error)"])
        }
    }

    // MARK: reporting

    private func logChange(from before: ConfigRecord, to record: ConfigRecord) {
        let old = before.allValues
        let new = record.allValues
        var changes = ClusterSetting.allCases.filter { old[$0] != new[$0] }.map { setting in
            new[setting].map { setting == .bucket ? "\($0.name) set" : "\($0.name)=\($0.text)" }
                ?? "\(setting.rawValue) unset"
        }
        if before.backup.credentials != record.backup.credentials { changes.append("credentials") }
        if before.source.credentials != record.source.credentials {
            changes.append("the source's credentials")
        }
        if before.backup.key != record.backup.key, before.inherited.key != record.backup.key {
            changes.append("recovery key \(record.backup.key.prefix(12))")
        }
        guard !changes.isEmpty else { return }
        let text = changes.joined(separator: ", ")
        logger.info("applied new cluster settings", metadata: ["changes": "\(text)"])
        if inbox.status.raft.leader == member {
            observer.events.add(.settings, of: "", "the settings changed: \(text)")
        }
    }

    private func report(
        _ state: ClusterRecords.State, _ effective: Configuration, key: RecoveryKey?
    )
        -> ConfigReport
    {
        let record = state.config
        let backup = effective.backup
        let isScheduled = !backup.directory.isEmpty
        let isOfLeader = backup.source == .leader
        func shown(_ setting: ClusterSetting, in configuration: Configuration) -> String {
            let text = setting.value(in: configuration).text
            guard setting == .bucket else { return text }
            return text.isEmpty
                ? "none" : "the bucket with the digest \(observer.digest(of: text).idText)"
        }
        let given = flags.givenSettings
        var settings = ClusterSetting.allCases.map { setting in
            ConfigReport.Setting.with {
                $0.name = setting.rawValue
                $0.isFlagGiven = given.contains(setting)
                $0.text = shown(setting, in: effective)
                $0.flagText = shown(setting, in: flags)
                $0.isShared =
                    switch setting {
                    // These have findings of their own, which include older releases.
                    case .quota, .continuous, .source: false
                    case .auditLog: true
                    case .historyRetention: effective.autoCompaction != .off
                    case .bucket: isOfLeader && (isScheduled || backup.isContinuous)
                    case .rpo, .archiveRetention: isOfLeader && backup.isContinuous
                    case .interval, .keep: isOfLeader && isScheduled
                    }
            }
        }
        let keyFlag = (name: "the recovery key", text: key?.recipient ?? "none")
        settings += (flags.sharedFlags + (failure.isEmpty ? [keyFlag] : [])).map { flag in
            .with {
                $0.name = flag.name
                $0.text = flag.text
                $0.isShared = true
            }
        }
        return .with {
            $0.generation = record.generation
            $0.settings = settings
            $0.key = key?.recipient ?? ""
            $0.hasClusterSettings = !record.allValues.isEmpty
            $0.failure = failure.isEmpty ? recovery.failure : failure
            $0.successor = recovery.successor
            $0.isRecordPending = recovery.isPending
            $0.recordedCAGeneration = recovery.caGeneration
            $0.ignoresBackupFlags =
                flags.backup.bucket != nil && backup.bucket == nil
                || flags.backup.directory != backup.directory
            $0.hasInheritedSettings = !record.inherited.values.isEmpty
            $0.lacksInheritedArchive = state.archive.lacksInheritedArchive
        }
    }
}
