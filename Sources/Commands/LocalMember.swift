// LocalMember.swift: the configuration of the member on this machine, so that commands need no flags there.
// Belongs here: finding that configuration. Never here: using it (EndpointFlags.swift, PeerCommandClient.swift).
// Of the running processes, only process 1 is inspected, because any user could name another one "martlet".

internal import Etcd
internal import Glibc
internal import Host
internal import Machine
internal import Offline
internal import Settings

/// The arguments and environment of a member on this machine.
struct LocalMember {
    /// Where the configuration was found, for messages.
    let source: String
    var arguments: [String] = []
    var environment: [String: String]
    /// The base of relative paths; nil for the current directory.
    let directory: String?
    /// For a packaged systemd service: its user, and the errors of its environment files.
    var service: (user: String, errors: [String])?
    /// The service as systemd has loaded it, if systemd was asked.
    var unit: UnitProperties?

    private static let ownFiles = ["/etc/martlet/martlet.env", "/etc/default/martlet"]

    /// The member that this process's environment configures, if any.
    static var inEnvironment: LocalMember? {
        LocalMember(
            source: "the environment", environment: ProcessArguments.environment, directory: nil
        ).ifConfigured
    }

    /// The member of this container, of this process's variables, or of a package's service; nil if there is none.
    static func find() -> LocalMember? { ofContainer ?? inEnvironment ?? ofService }

    /// Like `find`, but asks systemd, and so includes the drop-ins and the flags of a service.
    static func findWithUnit() -> LocalMember? {
        if let member = ofContainer ?? inEnvironment { return member }
        let configured = ofService
        guard hasSystemd else { return configured }
        let units = ["martlet.service", "etcd.service"].compactMap { UnitProperties($0) }
            .filter { $0["LoadState"] != "not-found" }
        let preferences: [(UnitProperties) -> Bool] = [
            { $0.isRunning && $0.environment["MARTLET_ENVIRONMENT_FILES"] != nil },
            { $0.name == "\(configured?.service?.user ?? "").service" },
            { $0.isRunning }, { $0.enablement == "enabled" }, { _ in configured == nil },
        ]
        guard let unit = preferences.compactMap({ units.first(where: $0) }).first else {
            return configured
        }
        let files = read(unit.environmentFiles.map(\.path), in: "/", as: unit.user)
        let variables = unit.environment.merging(files.environment) { $1 }
        return LocalMember(
            source: files.environment.isEmpty ? unit.name : files.source,
            arguments: unit.arguments(with: variables) ?? [], environment: variables,
            directory: unit.workingDirectory, service: files.service, unit: unit)
    }

    /// Whether systemd manages this machine, as in sd_booted(3).
    static var hasSystemd: Bool { InputFile.isDirectory("/run/systemd/system") }

    private static var ofContainer: LocalMember? {
        func words(_ name: String) -> [String] {
            KernelFile.text(of: "/proc/1/\(name)").split(separator: "\0").map(String.init)
        }
        let line = words("cmdline")
        guard getpid() != 1, let program = line.first?.split(separator: "/").last,
            ["martlet", "etcd"].contains(program), line.dropFirst().first?.hasPrefix("-") ?? true
        else { return nil }
        let variables = words("environ").map { $0.splitOnce(at: "=") }.map { ($0.0, $0.1 ?? "") }
        return LocalMember(
            source: "process 1", arguments: Array(line.dropFirst()),
            environment: Dictionary(variables) { $1 }, directory: "/proc/1/cwd")
    }

    /// The member of martlet.service or etcd.service, from the same environment files that systemd reads.
    private static var ofService: LocalMember? {
        let own = read(ownFiles, in: "/etc/martlet", as: "martlet")
        if own.ifConfigured != nil { return own.withUnitDefaults }
        var etcd = read(["/etc/default/etcd"], in: "/", as: "etcd")
        etcd.arguments = EnvironmentFile.words(of: etcd.environment["DAEMON_ARGS"] ?? "")
        // A leftover file of etcd must not hide the errors and unknown variables in Martlet's files.
        etcd.service?.errors += own.service?.errors ?? []
        let unknown = own.environment.filter { $0.key.hasPrefix("ETCD_") }
        etcd.environment.merge(unknown) { given, _ in given }
        let found = etcd.ifConfigured ?? [own, etcd].first(where: \.hasAttemptedSettings)
        return found?.withUnitDefaults
    }

    /// Adds the variables that the packages' units set before systemd reads the environment files.
    private var withUnitDefaults: LocalMember {
        let host = String(KernelFile.text(of: "/proc/sys/kernel/hostname").trimmed)
        let data = "/var/lib/\(service?.user ?? "martlet")/default"
        var member = self
        member.environment.merge(["ETCD_NAME": host, "ETCD_DATA_DIR": data]) { given, _ in given }
        if service?.user == "martlet" {
            member.environment["MARTLET_ENVIRONMENT_FILES"] = Self.ownFiles.joined(separator: ":")
        }
        return member
    }

    /// A typo or a syntax error may hide all of a service's settings, and `martlet check` must then report it.
    private var hasAttemptedSettings: Bool {
        environment.keys.contains { $0.hasPrefix("ETCD_") } || service?.errors != []
            || !arguments.isEmpty
    }

    private static func read(_ files: [String], in directory: String, as user: String) -> Self {
        var variables: [String: String] = [:]
        var sources: [String] = []
        var errors: [String] = []
        let present = files.filter { access($0, F_OK) == 0 || errno == EACCES }
        for file in present {
            do throws(ConfigurationError) {
                let contents = try EnvironmentFile.read(file)
                let found = EnvironmentFile.variables(in: contents.text)
                errors += contents.errors
                variables.merge(found) { $1 }
                if !found.isEmpty { sources.append(file) }
            } catch {
                Console.warn("martlet: not using \(error)")
                errors.append("\(error)")
            }
        }
        return LocalMember(
            source: (sources.isEmpty ? present : sources).joined(separator: " and "),
            environment: variables, directory: directory, service: (user, errors))
    }

    /// Nil unless a variable sets a real flag; Kubernetes, for example, sets ETCD_SERVICE_HOST in unrelated pods.
    private var ifConfigured: LocalMember? {
        let names = FlagTable.all.map(\.name).filter { $0 != "version" }
        return names.contains { environment[Flag.variable($0)]?.isEmpty == false } ? self : nil
    }

    /// Resolves a configured path against the member's directory.
    func path(_ path: String) -> String {
        guard let directory, !path.isEmpty, !path.hasPrefix("/") else { return path }
        return "\(directory)/\(path)"
    }

    /// Makes the member's directory the current one, for commands that take no paths of their own.
    func enterDirectory() {
        // A failure is ignored here, because opening the first configured file then reports an error.
        if let directory { _ = chdir(directory) }
    }

    /// Loads the configuration as the member does, with its warnings.
    func load() throws(ConfigurationError) -> (configuration: Configuration, warnings: [String]) {
        let outcome = try Configuration.load(arguments: arguments, environment: environment) {
            (file) throws(ConfigurationError) in try ConfigurationFile.read(path(file))
        }
        guard case .run(let configuration, let warnings) = outcome else {
            throw .conflict(text: "--help and --version configure no member")
        }
        return (configuration, warnings)
    }
}
