// ChildProcess.swift: a process that the testbed starts, and that dies with the testbed.
// Belongs here: starting, signals, the exit status. Never here: other processes (ProcessTable.swift).

import CTestbed
import Glibc
import Machine

final class ChildProcess {
    private(set) var pid: pid_t = 0
    /// The exit status as shells report it; nil while the process runs.
    private(set) var status: Int32?

    /// The children that an instance will reap, and the number of those whose ID is not known yet.
    private static var owned: Set<pid_t> = []
    private static var startingCount = 0

    /// Reaps the adopted processes that have exited, as init would; a program may wait until they are gone.
    static func reapOrphans() {
        while startingCount == 0, case let pid = testbed_exited_child(), pid > 0,
            !owned.contains(pid)
        {
            waitpid(pid, nil, 0)
        }
    }

    /// Starts a program from PATH.
    ///
    /// - Parameters:
    ///   - output: a file to append the output to, detaching the process from the terminal; nil shares the testbed's.
    ///   - input: a descriptor for standard input. If set, the process outlives the testbed, so that it can react to
    ///     EOF.
    ///   - adoptsOrphans: whether the daemons that the process starts remain its descendants.
    init(
        _ arguments: [String], environment: [String: String], output: String? = nil,
        input: Int32? = nil, adoptsOrphans: Bool = false
    ) async throws {
        let flags = O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC
        let file = output.map { open($0, flags, 0o644) } ?? -1
        if let output, file < 0 { throw TestbedError("cannot open \(output)", code: errno) }
        defer { if file >= 0 { close(file) } }
        let variables = environment.map { "\($0)=\($1)" }
        Self.startingCount += 1
        defer { Self.startingCount -= 1 }
        let result: pid_t = await withCheckedContinuation { continuation in
            // The kernel kills the child when this thread exits, so the thread waits for the child.
            _ = SystemThread("child process") {
                let pid = Self.start(
                    arguments, variables, input: input ?? -1, output: file, adopts: adoptsOrphans)
                continuation.resume(returning: pid)
                guard pid > 0 else { return }
                var info = siginfo_t()
                while waitid(P_PID, id_t(pid), &info, WEXITED | WNOWAIT) != 0, errno == EINTR {}
                Task { @MainActor in self.reap(pid) }
            }
        }
        guard result > 0 else { throw TestbedError("cannot run \(arguments[0])", code: -result) }
        pid = result
        if status == nil { Self.owned.insert(pid) }
    }

    /// Returns the process ID, or the negative error code.
    private nonisolated static func start(
        _ arguments: [String], _ variables: [String], input: Int32, output: Int32, adopts: Bool
    ) -> pid_t {
        let words = arguments.map { strdup($0) } + [nil]
        let environment = variables.map { strdup($0) } + [nil]
        defer { for text in words + environment { free(text) } }
        let pid = testbed_start(words, environment, input, output, output >= 0, input < 0, adopts)
        return pid > 0 ? pid : -errno
    }

    /// Reaps the child; until then its PID cannot be reused, so `send` never signals an unrelated process.
    private func reap(_ pid: pid_t) {
        var raw: Int32 = 0
        waitpid(pid, &raw, 0)
        Self.owned.remove(pid)
        status = raw & 0x7F == 0 ? raw >> 8 & 0xFF : 128 + (raw & 0x7F)
    }

    func send(_ signal: Int32) {
        if status == nil { kill(pid, signal) }
    }

    /// Kills a detached process that still runs, with the processes of its group.
    func killGroup() {
        if status == nil { kill(-pid, SIGKILL) }
    }

    @discardableResult
    func waitForExit() async throws -> Int32 {
        try await wait { status != nil }
        return status ?? 0
    }
}
