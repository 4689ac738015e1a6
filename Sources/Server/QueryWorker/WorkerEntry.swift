// WorkerEntry.swift: the start of a query worker's process, and the limits that it puts on itself.
// Belongs here: resource limits, exit statuses. Never here: executing SQL (WorkerMain.swift).
// Source: setrlimit(2), proc_pid_oom_score_adj(5). The limits are in place before the first byte of a job is read.

internal import CProcess
internal import Glibc
internal import Query

enum WorkerExit: Int32 {
    case done = 0
    case disconnected = 70
    case unconfined
    case otherVersion
}

/// If this process is a query worker, executes one query and exits; otherwise prepares for spawning workers.
public func runQueryWorkerIfRequested() {
    guard let version = getenv(WorkerProgram.variable) else { return WorkerProgram.open() }
    guard String(cString: version) == "\(WorkerFrame.protocolVersion)" else {
        _exit(WorkerExit.otherVersion.rawValue)
    }
    guard WorkerMain.prepare(), WorkerLimits.apply() else { _exit(WorkerExit.unconfined.rawValue) }
    // From here on, the member's death kills this worker. If the member died earlier, the closed socket ends `serve`.
    let isDone = WorkerMain.serve(WorkerSocket(descriptor: STDIN_FILENO))
    _exit((isDone ? WorkerExit.done : .disconnected).rawValue)
}

private enum WorkerLimits {
    /// Enough for SQLite's 64 MiB, a response message of 64 MiB while its buffer doubles, and one escaped value.
    private static let dataBytes: rlim_t = 384 << 20
    private static let stackBytes: rlim_t = 8 << 20
    /// Longer than any query deadline, so it applies only if the member is unable to kill the worker.
    private static let cpuSeconds: rlim_t = 65

    static func apply() -> Bool {
        // This comes first, because `process_confine` makes root the file's owner. Without /proc there is no such file.
        let score = open("/proc/self/oom_score_adj", O_WRONLY)
        if score >= 0 {
            _ = write(score, "1000", 4)
            close(score)
        }
        // The member blocks its stop signals, and the worker inherits that signal mask.
        var none = sigset_t()
        sigemptyset(&none)
        sigprocmask(SIG_SETMASK, &none, nil)
        guard process_confine(WorkerProgram.name) == 0 else { return false }
        let limits = [
            (RLIMIT_DATA, dataBytes), (RLIMIT_STACK, stackBytes), (RLIMIT_CPU, cpuSeconds),
            (RLIMIT_CORE, 0), (RLIMIT_FSIZE, 0), (RLIMIT_NOFILE, 0), (__RLIMIT_NPROC, 0),
        ]
        return limits.allSatisfy { kind, value in
            let resource = __rlimit_resource_t(kind.rawValue)
            var limit = rlimit()
            guard getrlimit(resource, &limit) == 0 else { return false }
            limit.rlim_max = min(limit.rlim_max, value)
            limit.rlim_cur = limit.rlim_max
            return setrlimit(resource, &limit) == 0
        }
    }
}
