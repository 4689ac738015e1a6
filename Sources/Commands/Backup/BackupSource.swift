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
            + "and to the keys of a member on this machine.")
    static let flags = [
        keyFlag,
        CommandFlag(
            "allow-plain", default: "false",
            help: "Read the plain archive, or a file that the recovery key does not authenticate."),
    ]
    private static let variable = "MARTLET_RECOVERY_KEY"

    private(set) var keys: [RecoveryKey]
    /// False on a member that only keeps the keys from before encryption was turned off.
    private var expectsEncryption: Bool
    private let allowsPlain: Bool
    private var stored: (bucket: String, credentials: BucketCredentials)?

    init(_ flags: CommandFlags) throws(CommandError) {
        try self.init(flags, allowsPlain: try flags.boolean("allow-plain"))
    }

    init(_ flags: CommandFlags, allowsPlain: Bool) throws(CommandError) {
        keys = try Self.givenKeys(flags)
        self.allowsPlain = allowsPlain
        expectsEncryption = !keys.isEmpty
        guard let member = LocalMember.find(),
            case .success(let configuration) = Result(catching: { try member.load().configuration })
        else { return }
        if !configuration.backup.keyFile.isEmpty {
            // On a host that is being rebuilt, the member's file may be missing while the operator has the key.
            let held = Result {
                try RecoveryKey.all(inFile: member.path(configuration.backup.keyFile))
            }
            keys = keys.adding(held.orNil ?? [])
            expectsEncryption = true
        } else if !configuration.caDirectory.isEmpty {
            let folder = CAFolder(member.path(configuration.caDirectory))
            guard let config = Result(catching: folder.backupConfig).orNil else { return }
            keys = keys.adding(Result(catching: folder.recoveryKeys).orNil ?? [])
            expectsEncryption = expectsEncryption || config.hasKey
            if let place = config.values[.bucket]?.text,
                case .success(let credentials?) = Result(catching: {
                    try folder.credentials(config.credentials)
                })
            {
                stored = (Self.bucket(of: place), credentials)
            }
        }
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
        _ = Result(catching: records.recoveryRecords)
        return try SnapshotFile(
            decrypting: file, as: allowsPlain ? nil : name, with: records.keys, beside: sibling)
    }

    // MARK: archives

    /// What a place has.
    struct Contents {
        let location: ArchiveLocation
        let scheduled: [ScheduledBackup]
        let store: EncryptedArchive
        /// Each is nil unless it has a complete base.
        var encrypted: ArchiveCatalog?
        var plain: ArchiveCatalog?
        let listedAt = MonotonicClock.nanoseconds

        /// The ends of the chains, and the scheduled backups.
        fileprivate func ends(besides timeline: UInt64) -> Set<String> {
            let chains = (encrypted?.chains ?? []) + (plain?.chains ?? [])
            return Set(
                chains.filter { $0.name.timeline != timeline }.map {
                    "\($0.name.text) \($0.end?.index ?? 0)"
                }
                    + scheduled.filter { $0.timeline != timeline }.map(\.name))
        }

        /// Whether the plain archive has changes after the end of the encrypted one.
        var isPlainNewer: Bool {
            guard let plain = plain?.chains.first else { return false }
            guard let encrypted = encrypted?.chains.first else { return true }
            return plain.name.timeline == encrypted.name.timeline
                ? plain.end?.index ?? 0 > encrypted.end?.index ?? 0
                : plain.latestSecond > encrypted.latestSecond
        }
    }

    func contents(of text: String) throws(CommandError) -> Contents {
        let location = try location(text)
        let scheduled = location.scheduledBackups()
        var contents = Contents(
            location: location, scheduled: scheduled, store: try location.encryptedStore(keys: keys)
        )
        // The bucket's access policy may allow listing only the folder that is in use.
        let encrypted = Result { () throws(CommandError) in
            try ArchiveCatalog(contents.store, scheduled: scheduled)
        }
        contents.encrypted = encrypted.orNil.flatMap { $0.chains.isEmpty ? nil : $0 }
        let plain = Result { [isAlone = contents.encrypted == nil] () throws(CommandError) in
            try location.plainArchive(scheduled: scheduled.filter { isAlone || !$0.isEncrypted })
        }
        if expectsEncryption && !allowsPlain {
            _ = try encrypted.get()
        } else {
            _ = try plain.get()
        }
        contents.plain = plain.orNil.flatMap { $0 }
        return contents
    }

    /// Lists the archive at `text`, which names a backup directory, a bucket or the archive's folder itself.
    func archive(_ text: String) throws(CommandError) -> ArchiveCatalog {
        try archive(in: try contents(of: text), at: text)
    }

    func archive(in contents: Contents, at text: String) throws(CommandError) -> ArchiveCatalog {
        if let plain = contents.plain, allowsPlain || contents.isPlainNewer {
            guard expectsEncryption, !allowsPlain else {
                if !contents.isPlainNewer {
                    Console.warn(
                        "martlet: using the plain archive, which ends before the encrypted one")
                }
                return plain
            }
            let other = contents.encrypted.map {
                "; for the older, encrypted one, name \($0.store.location)"
            }
            throw .refused(
                "the newest archive in \(text) is not encrypted, so the recovery key cannot authenticate it. If "
                    + "you trust it, add --allow-plain\(other ?? "")")
        }
        guard let catalog = contents.encrypted else {
            let files = contents.scheduled
            let last = contents.scheduled.max { $0.second < $1.second }
            let others = last.map {
                "\nIt has \(Units.count(files.count, "scheduled backup")), \(files.count(where: \.isEncrypted)) "
                    + "encrypted; the newest is \($0.path)"
            }
            throw .refused(
                "\(text) has no archive with a complete base. If the members have --martlet-backup-continuous, the "
                    + "leader's log says why. To use a scheduled backup, name its file, after you download it from a "
                    + "bucket\(others ?? "")")
        }
        guard !keys.isEmpty else { throw Self.lacksKey(for: "the newest archive in \(text)") }
        // A chain without a readable base would be taken for a corrupt one, whereas a wrong key explains them all.
        if catalog.chains.allSatisfy({ $0.origin == nil }), let chain = catalog.chains.first {
            _ = try withArchiveErrors { () throws(ArchiveError) in
                try chain.manifest(of: chain.bases[0], in: catalog.store)
            }
        }
        return catalog
    }

    /// Throws if a place changes after a listing, within the time in which a writer would show itself.
    func checkNobodyWrites(
        after listing: Contents, to place: String, by config: BackupConfig, besides own: UInt64 = 0
    )
        throws(CommandError)
    {
        let rpo = min(config.values[.rpo]?.number ?? 10_000, 60_000)
        let deadline = listing.listedAt + UInt64(max(0, rpo) + 1000) * 1_000_000
        if listing.encrypted != nil || listing.plain != nil, MonotonicClock.nanoseconds < deadline {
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
