// Console.swift: text for the person at the terminal.
// Belongs here: writing it, and asking for confirmation. Never here: the forms of results (CommandOutput.swift).

internal import Glibc

/// A size in powers of 1000, with one decimal below ten: "20 kB", "2.1 MB".
package func readableSize(_ bytes: UInt64) -> String {
    var value = Double(bytes)
    var unit = 0
    let units = ["B", "kB", "MB", "GB", "TB"]
    while value >= 1000, unit < units.count - 1 {
        value /= 1000
        unit += 1
    }
    guard unit > 0, value < 10 else { return "\(Int(value.rounded())) \(units[unit])" }
    let tenths = Int((value * 10).rounded())
    return "\(tenths / 10).\(tenths % 10) \(units[unit])"
}

/// Writes lines to standard output or standard error.
package enum Console {
    package static func printLine(_ text: String, to descriptor: Int32 = STDOUT_FILENO) {
        write(Array("\(text)\n".utf8), to: descriptor)
    }

    /// Writes bytes; false once nobody takes them any more.
    @discardableResult
    package static func write(
        _ bytes: [UInt8], to descriptor: Int32 = STDOUT_FILENO
    ) -> Bool {
        var done = 0
        while done < bytes.count {
            let count = bytes[done...].withUnsafeBytes {
                Glibc.write(descriptor, $0.baseAddress, $0.count)
            }
            guard count > 0 || errno == EINTR else { return false }
            done += max(0, count)
        }
        return true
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
