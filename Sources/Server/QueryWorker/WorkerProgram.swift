// WorkerProgram.swift: this program, kept open so that it can be executed again as a query worker.
// Belongs here: locating it, a worker's arguments and environment. Never here: running workers (WorkerProcess.swift).
// An open descriptor stays executable after a package upgrade has replaced the file, and needs no /proc.

internal import CProcess
internal import Glibc
internal import Query
internal import Synchronization

struct WorkerProgram: Sendable {
    /// The name of a worker in process lists.
    static let name = "martlet-sql"
    /// Marks a process as a worker; its value is the version of the protocol.
    static let variable = "MARTLET_SQL_WORKER"
    /// The only variables that a worker inherits; others may hold secrets.
    private static let inherited = ["LD_LIBRARY_PATH", "TZ", "TZDIR"]

    private static let opened = Mutex<Result<WorkerProgram, QueryFailure>>(
        .failure(.unavailable("this program does not start workers for SQL")))

    private let executable: Int32
    private let arguments: [String]
    private let environment: [String]

    /// Opens the program; called at the start of the process, before the file or the working directory can change.
    static func open() {
        // If SIGCHLD is ignored, the kernel reaps workers, and their ids could be reused before they are killed.
        signal(SIGCHLD, SIG_DFL)
        let program = process_program_path().map { String(cString: $0) } ?? ""
        var paths = ["/proc/self/exe", program]
        var arguments = [name]
        // The tarball starts the program through its own loader, with the libraries beside it.
        if let loader = process_explicit_loader() {
            paths[1] = String(cString: loader)
            let directory = program.lastIndex(of: "/").map { String(program[...$0]) } ?? "."
            arguments += ["--library-path", directory, program]
        }
        var executable = process_open_executable(paths[0])
        if executable < 0 { executable = process_open_executable(paths[1]) }
        guard executable >= 0 else {
            let failure = startFailure("opening \(paths[1])")
            return opened.withLock { $0 = .failure(failure) }
        }
        let environment =
            ["\(variable)=\(WorkerFrame.protocolVersion)", "SWIFT_BACKTRACE=enable=no"]
            + inherited.compactMap { key in getenv(key).map { "\(key)=\(String(cString: $0))" } }
        let found = WorkerProgram(
            executable: executable, arguments: arguments, environment: environment)
        opened.withLock { $0 = .success(found) }
    }

    /// Starts a worker, which dies when the calling thread exits.
    static func spawn() throws(QueryFailure) -> (pid: pid_t, socket: Int32) {
        let program = try opened.withLock { $0 }.get()
        var ends: [Int32] = [-1, -1]
        let type = Int32(SOCK_STREAM.rawValue | SOCK_CLOEXEC.rawValue)
        guard socketpair(AF_UNIX, type, 0, &ends) == 0 else { throw startFailure("socketpair") }
        defer { close(ends[1]) }
        let arguments = program.arguments.map { strdup($0) } + [nil]
        let environment = program.environment.map { strdup($0) } + [nil]
        defer { for text in arguments + environment { free(text) } }
        let pid = process_spawn(program.executable, ends[1], arguments, environment)
        guard pid > 0 else {
            let failure = startFailure("executing the program")
            close(ends[0])
            throw failure
        }
        return (pid, ends[0])
    }

    private static func startFailure(_ step: @autoclosure () -> String) -> QueryFailure {
        let cause = String(cString: strerror(errno))
        return .unavailable("cannot start a worker process for the query: \(step()): \(cause)")
    }
}
