// UnitCheck.swift: whether systemd would start a member's service again, after a stop and after a reboot.
// Belongs here: the state of the unit, and edits to it. Never here: its variables (WatchedEnvironment.swift).
// Values from the unit's files are not quoted, because they may be secrets, and reports need no login.

internal import Diagnostics
internal import Etcd
internal import Glibc
internal import Host
internal import Offline
internal import Storage

struct UnitCheck: Sendable {
    let unit: UnitProperties
    /// The lines of the unit's files, without comments and without those that the check of the variables covers.
    private let directives: [String]

    /// Where administrators and packages put units, in the order of precedence.
    private static let folders = ["/etc", "/run", "/usr/local/lib", "/usr/lib", "/lib"].map {
        "\($0)/systemd/system"
    }

    init(_ unit: UnitProperties) {
        self.unit = unit
        directives = ([unit["FragmentPath"]] + unit.words("DropInPaths")).flatMap(Self.directives)
    }

    /// Why a start would fail.
    var errors: [String] {
        let name = unit.name
        if unit.enablement.hasPrefix("masked") || unit["LoadState"] == "masked" {
            let scope = unit.enablement == "masked-runtime" ? " --runtime" : ""
            return ["\(name) is masked: run \"systemctl unmask\(scope) \(name)\""]
        }
        guard unit["LoadState"] == "loaded" else {
            return [
                "systemd cannot load \(name) (\(unit["LoadState"])): see \"systemctl status \(name)\", repair the "
                    + "unit, and run \"systemctl daemon-reload\""
            ]
        }
        let files = unit.environmentFiles.filter { !$0.isOptional }.map(\.path)
        let needed: [(String, [String])] = [
            ("ExecStart", [unit.program]), ("EnvironmentFile", files),
            ("WorkingDirectory", [unit.requiredDirectory ?? ""]),
        ]
        let prepared = unit.preparedDirectories
        return needed.flatMap { directive, paths in
            paths.filter {
                $0.hasPrefix("/") && !prepared.contains($0) && access($0, F_OK) != 0
                    && errno == ENOENT
            }.map { "\(directive)= of \(name) names \($0), which does not exist" }
        }
    }

    var userError: String? {
        guard unit["DynamicUser"] != "yes", UInt32(unit.user) == nil, getpwnam(unit.user) == nil
        else { return nil }
        return "User= of \(unit.name) names \(unit.user), who does not exist"
    }

    /// Describes edits that systemd has not loaded; a restart would ignore them, and a reboot would apply them.
    var pendingEdit: String? {
        guard unit.needsReload || hasUnloadedFile else { return nil }
        return
            "systemd has not loaded the current files of \(unit.name): run \"systemctl daemon-reload\""
    }

    /// Why the member may stay down after a reboot.
    var bootProblem: RestartProblem? {
        let name = unit.name
        let state = unit.enablement
        let isWanted = !(unit["WantedBy"] + unit["RequiredBy"]).isEmpty
        let fix = "run \"systemctl enable \(name)\""
        switch state {
        case "enabled": return nil
        case "disabled" where isWanted, "linked" where isWanted:
            return RestartProblem(
                .unverified, text: "\(name) is not enabled, so it depends on another unit: \(fix)")
        case "disabled", "linked", "linked-runtime", "enabled-runtime":
            return RestartProblem(
                .configuration,
                text: "\(name) is \(state), so it would not start after a reboot: \(fix)")
        case "static" where isWanted, "indirect" where isWanted, "generated" where isWanted:
            return nil
        default:
            return RestartProblem(
                .unverified, text: "systemd does not report that \(name) starts after a reboot")
        }
    }

    /// The problems of a running member; `started` is from its start, and nil if systemd could not be asked then.
    func problems(since started: UnitCheck?) -> [RestartProblem] {
        var certain = errors
        if unit.user != started?.unit.user, let userError { certain.append(userError) }
        guard certain.isEmpty else {
            return certain.map { RestartProblem(.configuration, text: $0) }
        }
        let doubt = pendingEdit ?? change(since: started)
        return [bootProblem, doubt.map { RestartProblem(.unverified, text: $0) }].compactMap { $0 }
    }

    private func change(since started: UnitCheck?) -> String? {
        guard let started else {
            return
                "systemd could not be asked when the member started, so edits to \(unit.name) are not known"
        }
        var names = Set(
            directives.difference(from: started.directives).map { change -> String in
                switch change {
                case .insert(_, let line, _), .remove(_, let line, _): Self.label(of: line)
                }
            })
        // The files may have been edited before the start, and loaded only after it.
        if unit.command != started.unit.command { names.insert("ExecStart=") }
        for property in ["User", "WorkingDirectory"] where unit[property] != started.unit[property]
        {
            names.insert("\(property)=")
        }
        guard !names.isEmpty else { return nil }
        return
            "\(unit.name) has changed since the member started (\(names.sorted().joined(separator: ", "))): "
            + "review \"systemctl cat \(unit.name)\""
    }

    /// NeedDaemonReload misses a file in a directory that was created since the last reload.
    private var hasUnloadedFile: Bool {
        let loaded = ([unit["FragmentPath"]] + unit.words("DropInPaths")).map {
            FileIdentity(path: $0)
        }
        let patterns = Self.folders.flatMap {
            ["\($0)/\(unit.name)", "\($0)/\(unit.name).d/*.conf"]
        }
        var seen: Set<Substring> = []
        return patterns.flatMap(UnitProperties.expand).contains { path in
            guard let file = FileIdentity(path: path), let name = path.split(separator: "/").last
            else { return false }
            // A file hides those with the same name in later directories.
            return seen.insert(name).inserted && InputFile.isFile(path) && !loaded.contains(file)
        }
    }

    private static func directives(in path: String) -> [String] {
        var file = stat()
        guard stat(path, &file) == 0 else { return [] }
        guard access(path, R_OK) == 0 else {
            return ["\(path) \(file.st_mtim.tv_sec) \(file.st_mtim.tv_nsec)"]
        }
        let lines = KernelFile.text(of: path).replacing("\\\n", with: " ")
            .split(whereSeparator: \.isNewline).map { String($0.trimmed) }
        let ignored = ["#", ";", "[Unit]", "[Service]", "Environment=", "EnvironmentFile="]
        return lines.filter { line in !line.isEmpty && !ignored.contains { line.hasPrefix($0) } }
    }

    private static func label(of line: String) -> String {
        let (key, value) = line.splitOnce(at: "=")
        return value != nil && key.allSatisfy(\.isLetter) ? "\(key)=" : "another line"
    }
}
