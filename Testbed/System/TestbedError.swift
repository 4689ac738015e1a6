// TestbedError.swift: why a run cannot start or continue.
// Belongs here: the error. Never here: bugs found in clients (Finding.swift).

import Glibc

struct TestbedError: Error, CustomStringConvertible {
    let description: String

    init(_ description: String) { self.description = description }

    /// A failed system call.
    init(_ action: String, code: Int32) {
        description = "\(action): \(String(cString: strerror(code)))"
    }
}
