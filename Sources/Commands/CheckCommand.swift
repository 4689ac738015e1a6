// CheckCommand.swift: `martlet check`: validates a configuration without starting a member.
// Belongs here: combining the checks, and the output. Never here: the rules of settings (Settings), checks that a
// running member makes too (StartCheck.swift).

internal import Diagnostics
internal import Formatting
internal import Glibc
internal import Host
internal import Machine
internal import Member
internal import Offline
internal import Settings
internal import Transport

enum CheckCommand {
    static let command = Command(
        words: ["check"],
        spec: CommandSpec(
            usage: "check", purpose: "validate a configuration without starting",
            summary: """
                Validates the flags, variables and configuration file that a member would be started with, and its
                certificates, log files and directories. Without flags, it checks the member on this machine with its
                systemd unit, and includes its restart check if it is running. It opens no port and changes no file.
                The exit status is 0 if there are at most warnings, 1 if a file has an error, and 2 if a setting has.
                """,
            fileCount: 0, flags: [OutputFormat.flag], shared: FlagTable.all.map(\.name)),
        run: run)

    private static func run(_ flags: CommandFlags) throws(CommandError) {
        let format = try OutputFormat(flags)
        let given = LocalMember(
            source: flags.sharedArguments.isEmpty ? "the defaults" : "the command line",
            arguments: flags.sharedArguments, environment: ProcessArguments.environment,
            directory: nil)
        let member = flags.sharedArguments.isEmpty ? LocalMember.findWithUnit() ?? given : given
        let syntaxErrors =
            member.service?.errors ?? EnvironmentFile.errors(inValuesOf: member.environment)
        func finish(name: String?, errors: [String], warnings: [String]) throws(CommandError) {
            try format.finish([
                ("valid", JSON(errors.isEmpty)), ("name", JSON(name)),
                ("source", JSON(member.source)),
                ("errors", JSON(strings: errors)), ("warnings", JSON(strings: warnings)),
            ])
        }
        let loaded: (configuration: Configuration, warnings: [String])
        do throws(ConfigurationError) {
            loaded = try member.load()
        } catch {
            try finish(name: nil, errors: ["\(error)"] + syntaxErrors, warnings: [])
            throw .usage((["\(member.source): \(error)"] + syntaxErrors).joined(separator: "; "))
        }
        member.enterDirectory()
        var errors = syntaxErrors + errors(of: loaded.configuration, member)
        var warnings = loaded.warnings
        warnings += loaded.configuration.unsupportedSettings.map {
            "\($0.setting) is refused at a first start: \($0.reason)"
        }
        addCertificateProblems(of: loaded.configuration, errors: &errors, warnings: &warnings)
        if loaded.configuration.forceNewCluster {
            warnings.append("--force-new-cluster can split the cluster: remove it after a recovery")
        }
        warnings += caWarnings(loaded.configuration)
        addHostProblems(of: loaded.configuration, member, errors: &errors, warnings: &warnings)
        // Only a service or a container, which has a directory of its own, can be the running member.
        if errors.isEmpty, member.directory != nil, member.unit?.isRunning != false {
            let isRunning = member.unit != nil
            let problems = try RunningCheck.problems(loaded.configuration, isRunning: isRunning)
            if problems == nil, isRunning {
                warnings.append("the running member could not be asked for its restart check")
            }
            errors += (problems ?? []).filter(\.isCertain).map(\.text)
            let doubts = (problems ?? []).filter { !$0.isCertain }.map(\.text)
            warnings += doubts.filter { [warnings] in !warnings.contains($0) }
        }
        try finish(name: loaded.configuration.name, errors: errors, warnings: warnings)
        for warning in warnings { format.printLine(RowText.line("warning: \(warning)")) }
        for error in errors { format.printLine(RowText.line("error: \(error)")) }
        guard errors.isEmpty else {
            throw .refused("\(member.source): \(Units.count(errors.count, "error"))")
        }
        format.printLine(
            RowText.line(
                "the configuration of \(loaded.configuration.name) from \(member.source) is valid"))
    }

    private static func addCertificateProblems(
        of configuration: Configuration, errors: inout [String], warnings: inout [String]
    ) {
        let now = WallClock.secondsSince1970
        for certificate in configuration.certificateReports() {
            errors += [certificate.hostMismatchText].compactMap { $0 }
            if ["server", "peer"].contains(certificate.use),
                readableCertificates(in: certificate.file).first?.isForServers == false
            {
                errors.append(
                    "the \(certificate.use) certificate \(certificate.file) lacks the usage serverAuth"
                )
            }
            guard let text = certificate.expiryText(now: now) else { continue }
            // A member with a managed CA renews its certificate when it starts.
            let isRenewed =
                !configuration.caDirectory.isEmpty && now >= certificate.notBefore
            if certificate.isValid(at: now) || isRenewed {
                warnings.append(text)
            } else {
                errors.append(text)
            }
        }
    }

    /// Checks the files that the member writes, with the permissions of its service if it has one.
    private static func addHostProblems(
        of configuration: Configuration, _ member: LocalMember, errors: inout [String],
        warnings: inout [String]
    ) {
        var service = ServiceCheck(member: member, configuration: configuration)
        let start = StartCheck(configuration, prepared: service?.prepared ?? [])
        let isRoot = geteuid() == 0
        // This comes before root's privileges are dropped, because a unit takes ownership of restored files.
        if isRoot || service == nil, service?.hasSeparateStore != true {
            let refusal = EmptyStoreGuard.refusal(configuration, environment: member.environment)
            errors += [start.storeError, refusal].compactMap { $0 }
        }
        service?.run()
        errors += service?.errors ?? []
        warnings += service?.warnings ?? []
        guard isRoot || service?.isServiceUser != false else {
            return warnings.append("permissions were not checked: run this command as root")
        }
        var data = stat()
        if isRoot, service == nil, stat(configuration.dataDirectory, &data) == 0, data.st_uid != 0 {
            warnings.append(
                "permissions were checked for root, but the data directory belongs to user \(data.st_uid): if the "
                    + "member runs as that user, run this command as that user too")
        }
        errors += start.logErrors + start.listenerErrors + [start.storageError].compactMap { $0 }
        for directory in start.unwritableDirectories {
            let text = "cannot create or write \(directory)"
            if let user = member.service?.user {
                errors.append("the user \(user) \(text)")
            } else {
                // The settings may be meant for another host or user.
                warnings.append("this user \(text)")
            }
        }
    }

    private static func errors(of configuration: Configuration, _ member: LocalMember) -> [String] {
        var errors = [configuration.credentialFilesError()].compactMap { $0 }
        do throws(ConfigurationError) {
            try StartCheck(configuration).loadSecrets(environment: member.environment)
        } catch {
            errors.append("\(error)")
        }
        if configuration.martletMembers.isEmpty, !configuration.discovery.isOn {
            do {
                try configuration.checkAdvertisedURLs(lookup: SystemResolver().hostLookup())
            } catch {
                // A member with data ignores --initial-cluster, and its URLs may have changed since its first start.
                if !InputFile.isDirectory("\(configuration.dataDirectory)/member") {
                    errors.append("\(error)")
                }
            }
        }
        let directories = [
            ("--data-dir", configuration.dataDirectory), ("--wal-dir", configuration.walDirectory),
            ("--martlet-backup-dir", configuration.backup.directory),
        ]
        return errors
            + directories.filter { InputFile.isFile($0.1) }.map {
                "\($0): \($1) is a file, not a directory"
            }
    }

    /// Warnings about CA files that suggest the wrong files were copied to this host.
    private static func caWarnings(_ configuration: Configuration) -> [String] {
        let peer = configuration.peerTLS
        guard peer.isComplete, !peer.trustedCAFile.isEmpty else { return [] }
        var warnings: [String] = []
        let folder = peer.trustedCAFile.dropLast(
            peer.trustedCAFile.reversed().prefix { $0 != "/" }.count)
        for key in ["\(folder)ca.key", "\(folder)ca/ca.key"]
        where InputFile.isFile(key) && configuration.caDirectory.isEmpty {
            warnings.append(
                "\(key) is on this host: whoever reads the CA's key can impersonate any member or user"
            )
        }
        do throws(TransportError) {
            let trusted = try Certificate.all(in: peer.trustedCAFile)
            let chain = try Certificate.all(in: peer.certFile)
            if !chain.contains(where: { link in trusted.contains { link.isSigned(by: $0) } }) {
                warnings.append(
                    "\(peer.certFile) was not issued by a CA in \(peer.trustedCAFile): members that trust the same "
                        + "file reject it")
            }
        } catch {
            // `credentialFilesError` reports a file that cannot be read.
        }
        return warnings
    }
}
