// CheckCommand.swift: `martlet check`: validates a configuration without starting a member.
// Belongs here: what can be checked without ports and without the data. Never here: the rules of settings (Settings).

internal import Diagnostics
internal import Formatting
internal import Glibc
internal import Machine
internal import Member
internal import Offline
internal import Server
internal import Settings
internal import Transport

enum CheckCommand {
    static let command = Command(
        words: ["check"],
        spec: CommandSpec(
            usage: "check", purpose: "validate a configuration without starting",
            summary: """
                Validates the flags, variables and configuration file that a member would be started with, and its
                certificates. Without flags, it checks the member on this machine. It opens no port and changes no
                file, so the member may be running. The exit status is 0 if there are at most warnings, 1 if a file
                has an error, and 2 if a setting has.
                """,
            fileCount: 0, flags: [OutputFormat.flag], shared: FlagTable.all.map(\.name)),
        run: run)

    private static func run(_ flags: CommandFlags) throws(CommandError) {
        let format = try OutputFormat(flags)
        let given = LocalMember(
            source: flags.sharedArguments.isEmpty ? "the defaults" : "the command line",
            arguments: flags.sharedArguments, environment: ProcessArguments.environment,
            directory: nil)
        let member = flags.sharedArguments.isEmpty ? LocalMember.find() ?? given : given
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
        var (errors, warnings) = (syntaxErrors + errors(of: loaded.configuration), loaded.warnings)
        warnings += loaded.configuration.unsupportedSettings.map {
            "\($0.setting) is refused at a first start: \($0.reason)"
        }
        let now = WallClock.secondsSince1970
        for certificate in loaded.configuration.certificateReports() {
            errors += [certificate.hostMismatchText].compactMap { $0 }
            if ["server", "peer"].contains(certificate.use),
                readableCertificates(in: certificate.file).first?.isForServers == false
            {
                errors.append(
                    "the \(certificate.use) certificate \(certificate.file) lacks the usage serverAuth"
                )
            }
            guard let text = certificate.expiryText(now: now) else { continue }
            if certificate.isValid(at: now) { warnings.append(text) } else { errors.append(text) }
        }
        if loaded.configuration.forceNewCluster {
            warnings.append("--force-new-cluster can split the cluster: remove it after a recovery")
        }
        warnings += caWarnings(loaded.configuration)
        if var service = ServiceCheck(member, loaded.configuration) {
            service.run()
            (errors, warnings) = (errors + service.errors, warnings + service.warnings)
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

    private static func errors(of configuration: Configuration) -> [String] {
        var errors = [configuration.credentialFilesError()].compactMap { $0 }
        do throws(ConfigurationError) {
            _ = try configuration.joinGate()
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
        for key in ["\(folder)ca.key", "\(folder)ca/ca.key"] where InputFile.isFile(key) {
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
