// CredentialProcess.swift: runs the program that prints an access key.
// Belongs here: starting, reading and reaping it. Never here: its output's format (BucketAccess+Keys.swift).

internal import CProcess
internal import Glibc
internal import Machine

/// The `credential_process` of an AWS profile.
enum CredentialProcess {
    private static let timeoutNanoseconds: UInt64 = 60_000_000_000
    private static let outputBytesMax = 1 << 16

    /// Runs a shell command and returns its standard output; discards standard error, which may contain secrets.
    static func run(_ command: String, stopping: StopSignal) throws(S3Error) -> [UInt8] {
        let (pid, output) = try spawn(command)
        defer { close(output) }
        let bytes = read(output, stopping: stopping)
        let deadline = MonotonicClock.nanoseconds + (bytes == nil ? 0 : 5_000_000_000)
        var status: Int32 = 0
        while waitpid(pid, &status, WNOHANG) == 0 {
            if MonotonicClock.nanoseconds >= deadline { kill(pid, SIGKILL) }
            usleep(1000)
        }
        guard let bytes else {
            throw stopping.isTriggered
                ? .stopped
                : .credentials("credential_process took over a minute, or printed too much")
        }
        guard status == 0 else {
            throw .credentials(
                "credential_process failed with status \(status >> 8 | status & 0x7f)")
        }
        return bytes
    }

    private static func spawn(_ command: String) throws(S3Error) -> (pid: pid_t, output: Int32) {
        func failure() -> S3Error {
            .credentials(
                "cannot run credential_process with /bin/sh: \(String(cString: strerror(errno)))")
        }
        let shell = process_open_executable("/bin/sh")
        guard shell >= 0 else { throw failure() }
        defer { close(shell) }
        var ends: [Int32] = [-1, -1]
        // Unlike a socket, a pipe can be opened as /dev/stdout.
        guard process_open_pipe(&ends) == 0 else { throw failure() }
        defer { close(ends[1]) }
        // The child inherits the pipe as descriptor 0, so the script redirects standard output to it.
        let script = "exec >&0 </dev/null 2>/dev/null; \(command)"
        let words: [String] = ["sh", "-c", script]
        let arguments = words.map { strdup($0) } + [nil]
        let environment =
            ProcessArguments.environment.map { strdup("\($0.key)=\($0.value)") } + [nil]
        defer { for text in arguments + environment { free(text) } }
        let pid = process_spawn(shell, ends[1], arguments, environment)
        guard pid > 0 else {
            defer { close(ends[0]) }
            throw failure()
        }
        return (pid, ends[0])
    }

    /// Reads until EOF; nil on timeout, on too much output, or when stopping.
    private static func read(_ descriptor: Int32, stopping: StopSignal) -> [UInt8]? {
        let deadline = MonotonicClock.nanoseconds + timeoutNanoseconds
        var bytes = [UInt8]()
        var buffer = [UInt8](repeating: 0, count: 4096)
        while MonotonicClock.nanoseconds < deadline, bytes.count <= outputBytesMax,
            !stopping.isTriggered
        {
            var wanted = pollfd(fd: descriptor, events: Int16(POLLIN), revents: 0)
            guard poll(&wanted, 1, 200) > 0 else { continue }
            let count = Glibc.read(descriptor, &buffer, 4096)
            guard count > 0 else { return bytes }
            bytes += buffer[..<count]
        }
        return nil
    }
}
