// UnitProperties.swift: a service as systemd has loaded it, with all its drop-ins.
// Belongs here: asking systemd, and decoding the response. Never here: judging it (UnitCheck.swift).
// Source: the output of `systemctl show`, and org.freedesktop.systemd1(5).

internal import Etcd
internal import Glibc
internal import Host

struct UnitProperties: Sendable {
    let name: String
    /// What `systemctl is-enabled` prints; unlike the property UnitFileState, that is never cached.
    let enablement: String
    /// Whether systemd has noticed that the files of this unit changed.
    let needsReload: Bool
    /// A property has several values if systemd prints it on several lines.
    private let values: [String: [String]]

    private static let queried = """
        LoadState,ActiveState,NeedDaemonReload,FragmentPath,DropInPaths,WantedBy,RequiredBy,ExecStart,Environment,\
        EnvironmentFiles,User,DynamicUser,WorkingDirectory,StateDirectory,LogsDirectory,RuntimeDirectory
        """

    /// Nil if systemd cannot be asked.
    init?(_ name: String) {
        guard let text = Systemctl.output(["show", "--property=\(Self.queried)", "--", name])
        else { return nil }
        let pairs = text.split(separator: "\n").map { String($0).splitOnce(at: "=") }
        let values = Dictionary(pairs.map { ($0.0, [$0.1 ?? ""]) }) { $0 + $1 }
        guard values["LoadState"] != nil else { return nil }
        self.name = name
        self.values = values
        enablement = String((Systemctl.output(["is-enabled", "--", name]) ?? "").trimmed)
        // Newer versions of systemd say yes for all units once any unit was enabled without a reload, as snapd does.
        // init.scope has no files, so its value tells that case apart.
        let query = ["show", "--value", "--property=NeedDaemonReload", "init.scope"]
        let files = ["FragmentPath", "DropInPaths"].flatMap {
            EnvironmentFile.words(of: values[$0]?.last ?? "")
        }
        needsReload =
            values["NeedDaemonReload"] == ["yes"]
            && (Systemctl.output(query) != "yes\n"
                || files.contains(where: Self.hasChangedSinceLoad))
    }

    /// Whether a file was changed or removed after systemd last loaded units, which it records as this marker's time.
    private static func hasChangedSinceLoad(_ path: String) -> Bool {
        var file = stat()
        var marker = stat()
        guard stat(path, &file) == 0, stat("/run/systemd/systemd-units-load", &marker) == 0 else {
            return true
        }
        return (file.st_mtim.tv_sec, file.st_mtim.tv_nsec) > (
            marker.st_mtim.tv_sec, marker.st_mtim.tv_nsec
        )
    }

    subscript(property: String) -> String { values[property]?.last ?? "" }

    func words(_ property: String) -> [String] { EnvironmentFile.words(of: self[property]) }

    var isRunning: Bool { ["active", "activating"].contains(self["ActiveState"]) }

    var user: String { self["User"].isEmpty ? "root" : self["User"] }

    /// Nil if it is the user's home, or is allowed to be missing.
    var requiredDirectory: String? {
        self["WorkingDirectory"].hasPrefix("/") ? self["WorkingDirectory"] : nil
    }

    var workingDirectory: String {
        let path = self["WorkingDirectory"].trimmingPrefix("!")
        return path.hasPrefix("/") ? String(path) : "/"
    }

    /// The directories that systemd creates for the unit's user before a start.
    var preparedDirectories: [String] {
        let bases = [
            "StateDirectory": "/var/lib", "LogsDirectory": "/var/log", "RuntimeDirectory": "/run",
        ]
        return bases.flatMap { property, base in words(property).map { "\(base)/\($0)" } }
    }

    /// The variables of `Environment=`, which the environment files override.
    var environment: [String: String] {
        let pairs = words("Environment").map { $0.splitOnce(at: "=") }
        return Dictionary(pairs.map { ($0.0, $0.1 ?? "") }) { $1 }
    }

    /// The paths that `EnvironmentFile=` names, with wildcards expanded.
    var environmentFiles: [(path: String, isOptional: Bool)] {
        (values["EnvironmentFiles"] ?? []).filter { !$0.isEmpty }.flatMap { line in
            let (pattern, rest) = line.splitOnce(at: " (ignore_errors=")
            return Self.expand(pattern).map { (path: $0, isOptional: rest == "yes)") }
        }
    }

    var program: String { startField("path") }

    /// The words of `ExecStart=`, joined by spaces and without their quotes.
    var command: String { startField("argv[]") }

    /// The arguments that Martlet gets; nil if the unit runs an unknown program, such as a script.
    func arguments(with environment: [String: String]) -> [String]? {
        var given = command.split(separator: " ").dropFirst().map(String.init)
        switch program.split(separator: "/").last ?? "" {
        case "martlet", "etcd": break
        case "etcd-service": given = Array(given.dropFirst())
        default: return nil
        }
        var arguments: [String] = []
        for word in given {
            if word.hasPrefix("$"), !word.hasPrefix("${") {
                arguments += EnvironmentFile.words(of: environment[String(word.dropFirst())] ?? "")
                continue
            }
            let text = environment.reduce(word) { $0.replacing("${\($1.key)}", with: $1.value) }
            // A word after --flag=value that is no flag was inside the same quotes.
            if !word.hasPrefix("-"), arguments.last?.contains("=") == true {
                arguments[arguments.count - 1] += " \(text)"
            } else {
                arguments.append(text)
            }
        }
        return arguments
    }

    private func startField(_ field: String) -> String {
        (self["ExecStart"].splitOnce(at: " \(field)=").1 ?? "").splitOnce(at: " ; ").0
    }

    /// The paths that match a pattern, or the pattern itself if none does.
    static func expand(_ pattern: String) -> [String] {
        var found = glob_t()
        defer { globfree(&found) }
        guard glob(pattern, 0, nil, &found) == 0 else { return [pattern] }
        return (0..<Int(found.gl_pathc)).compactMap { index in
            found.gl_pathv[index].map { String(cString: $0) }
        }
    }
}
