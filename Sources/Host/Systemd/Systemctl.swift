// Systemctl.swift: runs systemctl.
// Belongs here: starting, reading and reaping it. Never here: what its output means (UnitProperties.swift).
// Any user may query systemd, but only root can without the D-Bus system bus.

internal import CProcess
internal import Glibc
internal import Machine

package enum Systemctl {
    private static let timeoutNanoseconds: UInt64 = 5_000_000_000
    private static let outputBytesMax = 1 << 20

    /// The standard output, whatever the exit status; nil if there is none, or it did not end in time.
    package static func output(_ arguments: [String]) -> String? {
        run("exec systemctl \"$@\" >&0 </dev/null 2>/dev/null", arguments, timeoutNanoseconds)
    }

    /// Changes the state of a unit; returns why that failed, or nil.
    package static func failure(of arguments: [String]) -> String? {
        let script = "exec >&0 2>&1 </dev/null; systemctl --quiet \"$@\" && echo succeeded"
        // systemd kills a service that has not stopped after 90 s.
        let text = run(script, arguments, 24 * timeoutNanoseconds) ?? "it did not end in time"
        return text.hasSuffix("succeeded\n") ? nil : text
    }

    private static func run(_ script: String, _ arguments: [String], _ nanoseconds: UInt64)
        -> String?
    {
        let shell = process_open_executable("/bin/sh")
        guard shell >= 0 else { return nil }
        defer { close(shell) }
        var ends: [Int32] = [-1, -1]
        let type = Int32(SOCK_STREAM.rawValue | SOCK_CLOEXEC.rawValue)
        guard socketpair(AF_UNIX, type, 0, &ends) == 0 else { return nil }
        defer { close(ends[0]) }
        // The child inherits the socket as descriptor 0. It gets none of this process's variables, such as secrets.
        let words: [String] = ["sh", "-c", script, "sh"] + arguments
        let variables: [String] = ["PATH=/usr/bin:/bin", "LC_ALL=C"]
        let line = words.map { strdup($0) } + [nil]
        let environment = variables.map { strdup($0) } + [nil]
        defer { for text in line + environment { free(text) } }
        let pid = process_spawn(shell, ends[1], line, environment)
        close(ends[1])
        guard pid > 0 else { return nil }
        let bytes = read(ends[0], until: MonotonicClock.nanoseconds + nanoseconds)
        kill(pid, SIGKILL)
        while waitpid(pid, nil, 0) < 0, errno == EINTR {}
        return bytes.isEmpty ? nil : String(decoding: bytes, as: UTF8.self)
    }

    /// Reads until EOF; empty after a timeout or too much output.
    private static func read(_ descriptor: Int32, until deadline: UInt64) -> [UInt8] {
        var bytes = [UInt8]()
        var buffer = [UInt8](repeating: 0, count: 4096)
        while MonotonicClock.nanoseconds < deadline, bytes.count <= outputBytesMax {
            var wanted = pollfd(fd: descriptor, events: Int16(POLLIN), revents: 0)
            guard poll(&wanted, 1, 200) > 0 else { continue }
            let count = Glibc.read(descriptor, &buffer, 4096)
            guard count > 0 else { return count == 0 ? bytes : [] }
            bytes += buffer[..<count]
        }
        return []
    }
}
