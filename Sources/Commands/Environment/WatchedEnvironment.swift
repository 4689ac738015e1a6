// WatchedEnvironment.swift: predicts the variables of a member's next start from edits to its environment files.
// Belongs here: which files count, and applying their changes. Never here: their syntax (EnvironmentFile.swift).
// A service manager or a shell reads these files, and may override them. Only the edits since the start are applied.

internal import Diagnostics
internal import Glibc
internal import Offline
internal import Server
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

        init(_ path: String) {
            (self.path, stamp) = (path, FileStamp(path: path))
            if access(path, F_OK) != 0, errno == ENOENT { variables = [:] }
            guard InputFile.isFile(path),
                case .success(let contents) = Result(catching: { try EnvironmentFile.read(path) })
            else { return }
            (variables, errors) = (EnvironmentFile.variables(in: contents.text), contents.errors)
            hasCarriageReturns = contents.hasCarriageReturns
        }
    }

    /// The files that count without MARTLET_ENVIRONMENT_FILES, if the process has most of their settings.
    private static let usualPaths = ["martlet.env", "/etc/default/martlet", "/etc/default/etcd"]

    let started: [String: String]
    /// As they were at the start; a later file overrides an earlier one.
    private let files: [File]

    init(_ environment: [String: String]) {
        started = environment
        files =
            environment["MARTLET_ENVIRONMENT_FILES"]?.split(separator: ":").map { File(String($0)) }
            ?? Self.usualPaths.map(File.init).filter { file in
                let settings = (file.variables ?? [:]).filter { $0.key.hasPrefix("ETCD_") }
                return 2 * settings.count { environment[$0.key] == $0.value } > settings.count
            }
    }

    func next() -> NextSettings {
        var next = NextSettings(environment: started)
        var (before, after) = ([String: String](), [String: String]())
        var hasUnreadableFile = false
        for file in files {
            let current = File(file.path)
            let old = file.variables ?? [:]
            before.merge(old) { $1 }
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
                        .unverified, "\(file.path) may have changed, and the member cannot read it")
                )
            }
        }
        for name in Set(before.keys).union(after.keys).sorted() where before[name] != after[name] {
            // A value that differs from the file's was overridden or expanded by whatever started the process.
            if before[name] == started[name] || before[name] == nil && !hasUnreadableFile {
                next.environment[name] = after[name]
            } else {
                next.problems.append(
                    RestartProblem(.unverified, "\(name) was edited, but is also set elsewhere"))
            }
        }
        return next
    }

    /// The errors are not quoted, because a malformed line may run a name and a secret together.
    private func syntaxProblem(of current: File, since file: File) -> RestartProblem? {
        // systemd sets INVOCATION_ID. It strips carriage returns, whereas a shell keeps them in the values.
        let isService =
            started["INVOCATION_ID"] != nil && started["MARTLET_ENVIRONMENT_FILES"] != nil
        guard current.errors.allSatisfy(file.errors.contains) else {
            return RestartProblem(
                isService ? .configuration : .unverified,
                "\(file.path) has a line that systemd would misread: see \"martlet check\"")
        }
        guard current.hasCarriageReturns, !file.hasCarriageReturns, !isService else { return nil }
        return RestartProblem(.configuration, "\(file.path) now has CR line ends: save it with LF")
    }
}
