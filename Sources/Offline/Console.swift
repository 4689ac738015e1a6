// Console.swift: text for the person at the terminal.
// Belongs here: writing it, and asking for confirmation. Never here: the forms of results (CommandOutput.swift).

internal import Glibc
internal import Synchronization

/// Writes lines to standard output or standard error.
package enum Console {
    /// The error of a failed write to standard output; a reader that does not want the rest is no error.
    private static let outputErrorCode = Atomic<Int32>(0)

    /// Exits with `status`, or with at least `statusIfLost` if output was lost, for example on a full disk.
    ///
    /// Uses _exit(2), because exit(3) tears down libraries that the command's threads may still use.
    package static func finish(_ status: Int32, statusIfLost: Int32 = 1) -> Never {
        let code = outputErrorCode.load(ordering: .relaxed)
        guard code != 0 else { _exit(status) }
        warn("martlet: the output could not be written: \(String(cString: strerror(code)))")
        _exit(max(status, statusIfLost))
    }

    package static func printLine(_ text: String, to descriptor: Int32 = STDOUT_FILENO) {
        write(Array("\(text)\n".utf8), to: descriptor)
    }

    /// Writes bytes; returns false if the write fails, for example because the pipe was closed.
    @discardableResult
    package static func write(
        _ bytes: [UInt8], to descriptor: Int32 = STDOUT_FILENO
    ) -> Bool {
        guard writeAll(bytes, to: descriptor) < bytes.count else { return true }
        let code = errno
        if descriptor == STDOUT_FILENO, code != EPIPE, code != EBADF {
            outputErrorCode.store(code, ordering: .relaxed)
        }
        return false
    }

    /// Syncs standard output if it is a file; returns false if that fails, or if the output goes to /dev/null.
    package static func persistOutput() -> Bool {
        var output = stat()
        var null = stat()
        guard fstat(STDOUT_FILENO, &output) == 0 else { return false }
        guard output.st_mode & S_IFMT != S_IFREG else { return fsync(STDOUT_FILENO) == 0 }
        return output.st_mode & S_IFMT != S_IFCHR || stat("/dev/null", &null) != 0
            || output.st_rdev != null.st_rdev
    }

    /// Writes all bytes, retrying short writes; returns the count written, which is less after an error (see errno).
    package static func writeAll(_ bytes: [UInt8], to descriptor: Int32) -> Int {
        var done = 0
        while done < bytes.count {
            let count = bytes[done...].withUnsafeBytes {
                Glibc.write(descriptor, $0.baseAddress, $0.count)
            }
            guard count > 0 || errno == EINTR else { break }
            done += max(0, count)
        }
        return done
    }

    package static func warn(_ text: String) {
        printLine(text, to: STDERR_FILENO)
    }

    /// Asks a question on standard error; true for "yes".
    package static func confirm(_ prompt: String) -> Bool {
        let bytes = Array("\(prompt) [yes/no] ".utf8)
        _ = write(bytes, to: STDERR_FILENO)
        return readLine()?.filter { !$0.isWhitespace }.lowercased() == "yes"
    }
}
