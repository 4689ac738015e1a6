// ProcessSettings.swift: where this server process got its settings, and what the same start would get now.
// Belongs here: the arguments, the configuration file, the program and the working directory. Never here: environment
// files (WatchedEnvironment.swift), the unit (UnitCheck.swift), judging the settings (RestartCheck.swift).

internal import Diagnostics
internal import Glibc
internal import Host
internal import Machine
internal import Offline
internal import Settings

struct ProcessSettings: SettingsSource {
    let started: Configuration
    let shown: [String]
    private let arguments: [String]
    private let environment: WatchedEnvironment
    /// The service as it was at the start; nil if there is none, or systemd could not be asked.
    private let startedUnit = SystemdUnit.current().flatMap { UnitProperties($0) }.map {
        UnitCheck($0)
    }
    /// The text of a configuration file that cannot be read twice, such as a pipe.
    private let pipedText: String?
    /// Nil unless the program was started by its path.
    private let program: String?
    private let directory = Configuration.absolutePath(".")

    /// - Parameter file: the configuration file that was read, if any.
    init(_ started: Configuration, arguments: [String], file: (path: String, text: String)?) {
        self.started = started
        self.arguments = arguments
        let path = ProcessArguments.program
        let variables = ProcessArguments.environment
        environment = WatchedEnvironment(variables, unit: startedUnit?.unit)
        shown =
            Flag.redacting([path] + arguments)
            + Flag.redacting(variables: variables, file: file?.text)
        pipedText = file.flatMap { InputFile.isFile($0.path) ? nil : $0.text }
        program = path.contains("/") && access(path, X_OK) == 0 ? path : nil
    }

    func next() -> NextSettings {
        let unit = SystemdUnit.current().flatMap { UnitProperties($0) }
        // A masked or invalid unit has no settings to compare.
        let loaded = unit?["LoadState"] == "loaded" && startedUnit != nil ? unit : nil
        var next = environment.next(unit: loaded)
        if let unit {
            next.problems += UnitCheck(unit).problems(since: startedUnit)
        } else if let name = SystemdUnit.current() {
            next.problems.append(
                RestartProblem(
                    .unverified,
                    text:
                        "systemd cannot be asked about \(name): check that D-Bus is installed and running"
                ))
        }
        if let program, access(program, X_OK) != 0 {
            next.problems.append(
                RestartProblem(.configuration, text: "\(program) is missing or not executable"))
        }
        if pipedText != nil {
            next.problems.append(
                RestartProblem(
                    .unverified, text: "--config-file is not a file that can be read again"))
        }
        if Configuration.absolutePath(".") != directory {
            next.problems.append(
                RestartProblem(
                    .unverified, text: "the working directory \(directory) was moved or deleted"))
        }
        do throws(ConfigurationError) {
            let outcome = try Configuration.load(
                arguments: nextArguments(&next, unit: loaded), environment: next.environment
            ) {
                (path) throws(ConfigurationError) in
                if let pipedText { pipedText } else { try ConfigurationFile.read(path) }
            }
            guard case .run(let configuration, _) = outcome else {
                throw ConfigurationError.conflict(text: "--help and --version start no member")
            }
            next.configuration = configuration
        } catch {
            next.problems.append(RestartProblem(.configuration, text: Self.publicText(of: error)))
        }
        return next
    }

    /// Leaves out the values and file contents that an error quotes, because reports need no login.
    private static func publicText(of error: ConfigurationError) -> String {
        let summary =
            switch error {
            case .badValue(let setting, _, _): "\(setting) is not valid"
            case .file(let path, _): "the configuration file \(path) cannot be loaded"
            case .missingValue, .refused: "\(error)"
            case .unknownFlag, .strayArgument, .etcdCommand: "an argument is not a known flag"
            case .conflict(let text):
                (["its settings conflict or are incomplete"]
                    + text.split { !$0.isLetter && !$0.isNumber && $0 != "-" }.map(String.init)
                    .filter {
                        $0.hasPrefix("--") && FlagTable.flag(named: String($0.dropFirst(2))) != nil
                    }).joined(separator: ", ")
            }
        return "\(summary); \"martlet check\" with the member's settings shows why"
    }

    private func nextArguments(_ next: inout NextSettings, unit: UnitProperties?) -> [String] {
        // The unit's command counts only if decoding it reproduces the arguments of this process.
        if startedUnit?.unit.arguments(with: environment.started) == arguments,
            let decoded = unit?.arguments(with: next.environment)
        {
            return decoded
        }
        // etcd.service passes DAEMON_ARGS as the first arguments.
        let lists = [environment.started, next.environment].map {
            EnvironmentFile.words(of: $0["DAEMON_ARGS"] ?? "")
        }
        guard lists[0] != lists[1] else { return arguments }
        if arguments.starts(with: lists[0]) {
            return lists[1] + arguments.dropFirst(lists[0].count)
        }
        next.problems.append(RestartProblem(.unverified, text: "DAEMON_ARGS has changed"))
        return arguments
    }
}
