// WatchedEnvironment.swift: predicts the variables of a member's next start from edits to its files and unit.
// Belongs here: which files count, and applying their changes. Never here: their syntax (EnvironmentFile.swift).
// A service manager or a shell reads these files, and may override them. Only the edits since the start are applied.

internal import Diagnostics
internal import Glibc
internal import Host
internal import Offline
internal import Settings
internal import Transport

struct WatchedEnvironment: Sendable {
    private struct File {
        let path: String
        let stamp: FileStamp
        /// Empty if the file is missing, and nil if this process cannot read it.
        private(set) var variables: [String: String]?
        private(set) var errors: [String] = []
        private(set) var hasCarriageReturns = false

        /// A file that was not read at the start.
        init(unused path: String) {
            self.path = path
            stamp = FileStamp(path: "")
            variables = [:]
        }

        init(_ path: String) {
            self.path = path
            stamp = FileStamp(path: path)
            if access(path, F_OK) != 0, errno == ENOENT { variables = [:] }
            guard InputFile.isFile(path),
                case .success(let contents) = Result(catching: { try EnvironmentFile.read(path) })
            else { return }
            variables = EnvironmentFile.variables(in: contents.text)
            errors = contents.errors
            hasCarriageReturns = contents.hasCarriageReturns
        }
    }

    /// The files that count without MARTLET_ENVIRONMENT_FILES, if the process has most of their settings.
    private static let usualPaths = ["martlet.env", "/etc/default/martlet", "/etc/default/etcd"]

    let started: [String: String]
    /// As they were at the start; a later file overrides an earlier one.
    private let files: [File]
    /// The unit's own variables at the start, which the files override.
    private let unitVariables: [String: String]
    /// The first of `files`, which the unit named.
    private let unitPaths: [String]
    /// Whether systemd reads the files, which strips carriage returns; a shell keeps them in the values.
    private let isService: Bool

    init(_ environment: [String: String], unit: UnitProperties?) {
        started = environment
        unitVariables = unit?.environment ?? [:]
        let listed = unit?.environmentFiles.map(\.path) ?? []
        let named = environment["MARTLET_ENVIRONMENT_FILES"]?.split(separator: ":").map(String.init)
        isService = !listed.isEmpty || environment["INVOCATION_ID"] != nil && named != nil
        unitPaths = listed
        // A script between systemd and the member may read files of its own.
        let own =
            named
            ?? Self.usualPaths.filter { path in
                let settings = (File(path).variables ?? [:]).filter { $0.key.hasPrefix("ETCD_") }
                return 2 * settings.count { environment[$0.key] == $0.value } > settings.count
            }
        // A relative path may name one of the unit's files.
        let scriptPaths = own.filter { !listed.contains(Configuration.absolutePath($0)) }
        files = (listed + scriptPaths).map { File($0) }
    }

    /// - Parameter unit: the service as it is now; nil to assume that it is unchanged.
    func next(unit: UnitProperties?) -> NextSettings {
        var next = NextSettings(environment: started)
        var before = unitVariables
        var after = unit?.environment ?? unitVariables
        var hasUnreadableFile = false
        let listed = unit?.environmentFiles.map(\.path) ?? unitPaths
        let paths = listed + files.dropFirst(unitPaths.count).map(\.path)
        for file in files {
            before.merge(file.variables ?? [:]) { $1 }
            if file.variables == nil, !paths.contains(file.path) {
                next.problems.append(
                    RestartProblem(.unverified, text: "\(file.path) is no longer read"))
            }
        }
        for path in paths {
            let file = files.first { $0.path == path } ?? File(unused: path)
            let current = File(file.path)
            let old = file.variables ?? [:]
            after.merge(file.variables == nil ? old : current.variables ?? old) { $1 }
            guard file.variables == nil || current.variables == nil else {
                if let problem = syntaxProblem(of: current, since: file) {
                    next.problems.append(problem)
                }
                continue
            }
            hasUnreadableFile = true
            if current.stamp != file.stamp || file.variables != nil || access(file.path, F_OK) != 0
            {
                next.problems.append(
                    RestartProblem(
                        .unverified,
                        text: "\(file.path) may have changed, and the member cannot read it")
                )
            }
        }
        for name in Set(before.keys).union(after.keys).sorted() where before[name] != after[name] {
            // A value that differs from the file's was overridden or expanded by whatever started the process.
            if before[name] == started[name] || before[name] == nil && !hasUnreadableFile {
                next.environment[name] = after[name]
            } else {
                next.problems.append(
                    RestartProblem(
                        .unverified, text: "\(name) was edited, but is also set elsewhere"))
            }
        }
        return next
    }

    /// The errors are not quoted, because a malformed line may run a name and a secret together.
    private func syntaxProblem(of current: File, since file: File) -> RestartProblem? {
        guard current.errors.allSatisfy(file.errors.contains) else {
            return RestartProblem(
                isService ? .configuration : .unverified,
                text: "\(file.path) has a line that systemd would misread: see \"martlet check\"")
        }
        guard current.hasCarriageReturns, !file.hasCarriageReturns, !isService else { return nil }
        return RestartProblem(
            .configuration, text: "\(file.path) now has CR line ends: save it with LF")
    }
}
