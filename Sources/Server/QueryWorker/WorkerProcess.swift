// WorkerProcess.swift: the child process that executes one query, as its member sees it.
// Belongs here: killing and reaping it, explaining its exit. Never here: the messages to it (WorkerSession.swift).
// Invariant: the PID is signaled only before the process is reaped, so a reused PID is never hit.

internal import Glibc
internal import Query
internal import Synchronization

final class WorkerProcess: QueryWorker {
    private struct State {
        var child: (pid: pid_t, socket: Int32)?
        /// Why the member killed the worker.
        var cancellation: QueryFailure?
    }

    private let state = Mutex(State())
    private let report: @Sendable (QueryFailure) -> Void

    /// - Parameter report: called if the process cannot start, or exits unexpectedly.
    init(report: @escaping @Sendable (QueryFailure) -> Void) {
        self.report = report
    }

    func start() throws(QueryFailure) {
        if let cancellation = state.withLock({ $0.cancellation }) { throw cancellation }
        let child: (pid: pid_t, socket: Int32)
        do throws(QueryFailure) {
            // Outside of the lock, which an event loop takes to cancel the query.
            child = try WorkerProgram.spawn()
        } catch {
            report(error)
            throw error
        }
        let cancellation = state.withLock {
            $0.child = child
            return $0.cancellation
        }
        if let cancellation { throw cancellation }
    }

    private var socket: WorkerSocket {
        WorkerSocket(descriptor: state.withLock { $0.child?.socket ?? -1 })
    }

    func write(_ bytes: [UInt8]) -> Bool { socket.write(bytes) }

    func read(count: Int) -> [UInt8]? { socket.read(count: count) }

    func kill() { kill(because: .stopped) }

    /// Kills the worker from any thread; the query fails with the first reason given.
    func kill(because reason: QueryFailure) {
        state.withLock {
            $0.cancellation = $0.cancellation ?? reason
            guard let child = $0.child else { return }
            Glibc.kill(child.pid, SIGKILL)
            shutdown(child.socket, Int32(SHUT_RDWR))
        }
    }

    func exitReason() -> QueryFailure {
        let status = waitForExit()
        if let cancellation = state.withLock({ $0.cancellation }) { return cancellation }
        let failure = Self.failure(status: status)
        report(failure)
        return failure
    }

    func reap() { _ = waitForExit() }

    /// Kills the process and returns its wait status; a process that is already exiting keeps its own status.
    private func waitForExit() -> Int32 {
        guard let child = state.withLock({ $0.child.take() }) else { return 0 }
        Glibc.kill(child.pid, SIGKILL)
        close(child.socket)
        var status: Int32 = 0
        while waitpid(child.pid, &status, 0) < 0, errno == EINTR {}
        return status
    }

    private static func failure(status: Int32) -> QueryFailure {
        let signal = status & 0x7f
        let code = (status >> 8) & 0xff
        let subject = "the worker process of the query"
        switch (signal, WorkerExit(rawValue: code)) {
        case (SIGKILL, _):
            return .crashed("\(subject) was killed, possibly because the system is out of memory")
        case (1..., _):
            return .crashed("\(subject) died of signal \(signal): simplify the statement")
        case (_, .unconfined):
            return .unavailable("\(subject) cannot set its limits: allow prctl and setrlimit")
        case (_, .otherVersion):
            return .unavailable("\(subject) runs another release: restart the member")
        default: return .unavailable("\(subject) exited with status \(code)")
        }
    }
}
