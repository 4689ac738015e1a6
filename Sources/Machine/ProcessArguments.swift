// ProcessArguments.swift: the command line of this process.
// Belongs here: getting it from the C library. Never here: what it means (Settings).
// Swift's `CommandLine.arguments` needs /proc, and is empty without it.

internal import CArguments
internal import Glibc

package enum ProcessArguments {
    /// The program name, followed by the arguments.
    package static let all: [String] = {
        // Continuing without the flags would serve the wrong data directory, without TLS.
        guard var next = process_arguments() else {
            preconditionFailure("the C library did not pass the command line")
        }
        var arguments: [String] = []
        while let argument = next.pointee {
            arguments.append(String(cString: argument))
            next += 1
        }
        return arguments
    }()

    /// `argv[0]`; empty if the parent process passed none.
    package static var program: String { all.first ?? "" }

    /// Overwrites each argument from `marker` on, so that the process list no longer shows it; `all` keeps it.
    package static func hide(from marker: String) {
        guard !all.isEmpty, var next = process_arguments() else { return }
        while let argument = next.pointee {
            if let found = strstr(argument, marker) {
                memset(found, Int32(UInt8(ascii: "x")), strlen(found))
            }
            next += 1
        }
    }

    package static var environment: [String: String] {
        var result: [String: String] = [:]
        var next = environ
        while let entry = next.pointee {
            let text = String(cString: entry)
            if let equals = text.firstIndex(of: "=") {
                result[String(text[..<equals])] = String(text[text.index(after: equals)...])
            }
            next += 1
        }
        return result
    }
}
