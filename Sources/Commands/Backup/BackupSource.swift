// BackupSource.swift: opens backups for a command, with the keys and credentials that it was given or this host has.
// Belongs here: finding those, and when a plain file is accepted. Never here: reading a place (ArchiveLocation.swift).
// Write access to a place suffices to put plain files there, so a command with a key reads none without a flag.

internal import Backup
internal import Etcd
internal import Formatting
internal import Host
internal import Machine
internal import Offline
internal import Settings

struct BackupSource {
    static let keyFlag = CommandFlag(
        "recovery-key-file", default: "",
        help:
            "File with the key of encrypted backups, or - for standard input. Defaults to \(variable), "
            + "and otherwise to the keys of a member on this machine.")
    static let flags = [
        keyFlag,
        CommandFlag(
            "allow-plain", default: "false",
            help: "Read the plain archive, or a file that the recovery key does not authenticate."),
    ]
    private static let variable = "MARTLET_RECOVERY_KEY"

    /// The keys that the operator has given or, only without any, those of a member on this machine.
    private(set) var keys: [RecoveryKey] = []
    let isKeyGiven: Bool
    /// False on a member that only keeps the keys from before encryption was turned off.
    private var expectsEncryption: Bool
    private let allowsPlain: Bool
    private var stored: (bucket: String, credentials: BucketCredentials)?

    init(_ flags: CommandFlags) throws(CommandError) {
        try self.init(flags, allowsPlain: try flags.boolean("allow-plain"))
    }

    init(_ flags: CommandFlags, allowsPlain: Bool) throws(CommandError) {
        let given = try Self.givenKeys(flags)
        var held: [RecoveryKey] = []
        self.allowsPlain = allowsPlain
        isKeyGiven = !given.isEmpty
        expectsEncryption = isKeyGiven
        let member = LocalMember.find()
        let configuration = Result { try member?.load().configuration }.orNil ?? nil
        if let member, let file = configuration?.backup.keyFile, !file.isEmpty {
            held = Result { try RecoveryKey.all(inFile: member.path(file)) }.orNil ?? []
            expectsEncryption = true
        } else if let member, let path = configuration?.secretsDirectory,
            case let folder = CAFolder(member.path(path)),
            let config = Result(catching: folder.backupConfig).orNil
        {
            held = Result(catching: folder.recoveryKeys).orNil ?? []
            expectsEncryption = expectsEncryption || config.hasKey
            if let place = config.values[.bucket]?.text,
                let credentials = Result(catching: { try folder.credentials(config.credentials) })
                    .orNil ?? nil
            {
                stored = (Self.bucket(of: place), credentials)
            }
        }
        keys = isKeyGiven ? given : held
        #if SIMULATION
            if RestoreBug.ownKeysAdded.isPlanted { keys = given.adding(held) }
        #endif
    }

    private static func givenKeys(_ flags: CommandFlags) throws(CommandError) -> [RecoveryKey] {
        guard flags.isGiven(keyFlag.name) else {
            guard let text = ProcessArguments.environment[variable], !text.isEmpty else {
                return []
            }
            return try RecoveryKey.all(in: text, from: variable)
        }
        let path = flags.text(keyFlag.name)
        guard !path.uppercased().contains("AGE-SECRET-KEY") else {
            throw .usage("--\(keyFlag.name) needs a file; \(variable) takes the key itself")
        }
        let text = try SecretInput.read(path, flag: keyFlag.name, bytesMax: 1 << 16)
        return try RecoveryKey.all(in: text, from: path == "-" ? "the input" : path)
    }

    private static func bucket(of place: String) -> String {
        place.split(separator: "/").prefix(2).joined(separator: "//")
    }

    private static func lacksKey(for subject: String) -> CommandError {
        .refused(
            "\(subject) is encrypted: name the recovery key with --\(keyFlag.name) or \(variable), or run this as "
                + "root on a member")
    }

    func location(_ text: String) throws(CommandError) -> ArchiveLocation {
        var environment = ProcessArguments.environment
        if let stored, stored.bucket == Self.bucket(of: text),
            environment["AWS_ACCESS_KEY_ID"] == nil
        {
            environment = stored.credentials.environment
        }
        return try ArchiveLocation(text, environment: environment)
    }

    // MARK: files

    func snapshot(_ path: String, beside sibling: String = ScratchFile.systemSiblingPath)
        throws(CommandError) -> SnapshotFile
    {
        let file = try InputFile(path)
        guard try file.isEncrypted() else {
            guard allowsPlain || !expectsEncryption else {
                throw .refused(
                    "\(path) is not encrypted, so the recovery key cannot authenticate it. If you trust it, add "
                        + "--allow-plain")
            }
            return try SnapshotFile(path: path)
        }
        guard !keys.isEmpty else { throw Self.lacksKey(for: path) }
        let name = String(path.split(separator: "/").last ?? "")
        let directory = String(path.dropLast(name.count)) + "."
        // The recovery records beside a backup have the former keys.
        let records = try location(directory).encryptedStore(keys: keys)
        _ = Result { try RecoveryFolder(records) }
        return try SnapshotFile(
            decrypting: file, as: allowsPlain ? nil : name, with: records.keys, beside: sibling)
    }

    // MARK: archives

    /// What a place has.
    struct Contents {
        let scheduled: [ScheduledBackup]
        /// Each is nil unless it has a complete base or a scheduled backup.
        var encrypted: ArchiveCatalog?
        var plain: ArchiveCatalog?
        let listedAt = MonotonicClock.nanoseconds

        var chains: [ArchiveChain] { (encrypted?.chains ?? []) + (plain?.chains ?? []) }

        /// The ends of the chains, and the scheduled backups.
        fileprivate func ends(besides timeline: UInt64?) -> Set<String> {
            Set(
                chains.filter { $0.name.timeline != timeline }.map {
                    "\($0.name.text) \($0.end?.index ?? 0)"
                }
                    + scheduled.filter { $0.timeline != timeline }.map(\.name))
        }

        /// Whether the plain backups go on after the end of the encrypted ones.
        var isPlainNewer: Bool {
            guard let plain, let encrypted else { return plain != nil }
            guard let last = encrypted.chains.first else {
                let second = max(
                    plain.chains.first?.latestSecond ?? 0, plain.ownBackups.last?.second ?? 0)
                return second > encrypted.ownBackups.last?.second ?? 0
            }
            // The encrypted archive's own search notices a plain scheduled backup with later changes.
            guard let chain = plain.chains.first else { return false }
            return chain.name.timeline == last.name.timeline
                ? chain.end?.index ?? 0 > last.end?.index ?? 0
                : chain.latestSecond > last.latestSecond
        }
    }

    func contents(of text: String) throws(CommandError) -> Contents {
        let location = try location(text)
        let scheduled = location.scheduledBackups()
        var contents = Contents(scheduled: scheduled)
        // The bucket's access policy may allow listing only the folder that is in use.
        let encrypted = Result { () throws(CommandError) in
            try location.catalog(of: try location.encryptedStore(keys: keys), scheduled: scheduled)
        }
        contents.encrypted = encrypted.orNil.flatMap { $0.isEmpty ? nil : $0 }
        // A plain archive stays readable beside the encrypted one that has followed it.
        let plain = Result { [isAlone = contents.chains.isEmpty] () throws(CommandError) in
            try location.plainCatalog(scheduled: scheduled.filter { isAlone || !$0.isEncrypted })
        }
        contents.plain = plain.orNil.flatMap { $0.isEmpty ? nil : $0 }
        // The other kind is no substitute for scheduled backups whose folder of records cannot be read.
        let isEncrypted =
            expectsEncryption && !allowsPlain || scheduled.contains(where: \.isEncrypted)
        if isEncrypted { _ = try encrypted.get() }
        if !expectsEncryption || allowsPlain { _ = try plain.get() }
        return contents
    }

    /// Lists the backups at `text`, which names a backup directory, a bucket or the archive's folder itself.
    func catalog(_ text: String) throws(CommandError) -> ArchiveCatalog {
        try catalog(in: try contents(of: text), at: text)
    }

    /// Chooses the plain or the encrypted backups.
    func catalog(in contents: Contents, at text: String) throws(CommandError) -> ArchiveCatalog {
        if let plain = contents.plain, contents.isPlainNewer || allowsPlain && !plain.chains.isEmpty
        {
            guard expectsEncryption, !allowsPlain else {
                if !contents.isPlainNewer {
                    Console.warn(
                        "martlet: using the plain archive, which ends before the encrypted backups")
                }
                return plain
            }
            let other = contents.encrypted.map {
                "; for the older, encrypted ones, name \($0.chains.isEmpty ? "a file" : $0.store.location)"
            }
            throw .refused(
                "the newest backups in \(text) are not encrypted, so the recovery key cannot authenticate them. If "
                    + "you trust them, add --allow-plain\(other ?? "")")
        }
        guard let catalog = contents.encrypted else { throw Self.lacksArchive(text, scheduled: []) }
        guard !keys.isEmpty else { throw Self.lacksKey(for: "the newest backup in \(text)") }
        // Unreadable files would be taken for corrupt ones, whereas a wrong key explains them all.
        guard catalog.chains.allSatisfy({ $0.origin == nil }) else { return catalog }
        // Only the record is sure to be under the newest key, which the error should name.
        if let timeline = catalog.timelines.first ?? catalog.ownBackups.last?.timeline,
            catalog.recovery.records.isEmpty, catalog.recovery.timelines.contains(timeline)
        {
            _ = try catalog.record(of: timeline)
        }
        if let chain = catalog.chains.first {
            _ = try withArchiveErrors { () throws(ArchiveError) in
                try chain.manifest(of: chain.bases[0], in: catalog.store)
            }
        }
        return catalog
    }

    static func lacksArchive(_ place: String, scheduled: [ScheduledBackup]) -> CommandError {
        let others = scheduled.max { $0.second < $1.second }.map { last in
            "\nIt has \(Units.count(scheduled.count, "scheduled backup")), \(scheduled.count(where: \.isEncrypted)) "
                + "encrypted; the newest is \(last.path). \"martlet backup verify\" shows which one a restore uses"
        }
        return .refused(
            "\(place) has no archive with a complete base\(others == nil ? ", and no scheduled backup" : ""). If "
                + "continuous backup is on, the leader's log says why\(others ?? "")"
        )
    }

    /// Throws if a place changes after a listing, within the time in which a writer would show itself.
    func checkNobodyWrites(
        after listing: Contents, to place: String, by config: BackupConfig,
        besides own: UInt64? = nil
    )
        throws(CommandError)
    {
        let rpo = min(config.values[.rpo]?.number ?? 10_000, 60_000)
        let deadline = listing.listedAt + UInt64(max(0, rpo) + 1000) * 1_000_000
        if !listing.chains.isEmpty, MonotonicClock.nanoseconds < deadline {
            Console.warn("martlet: waiting: the old cluster may still write to its archive")
            _ = StopSignal().pause(until: deadline)
        }
        guard try contents(of: place).ends(besides: own).isSubset(of: listing.ends(besides: own))
        else {
            throw .refused(
                "the old cluster is not lost: it has just written to \(place). A copy must not replace it, so stop "
                    + "it permanently first")
        }
    }
}

extension Result {
    fileprivate var orNil: Success? {
        if case .success(let value) = self { value } else { nil }
    }
}
