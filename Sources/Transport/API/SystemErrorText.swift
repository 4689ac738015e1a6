// SystemErrorText.swift: formats socket errors as text.
// Belongs here: the operating system's message. Never here: error handling (TransportError.swift, PeerDialer.swift).

import Glibc
import NIOCore

enum SystemErrorText {
    /// The `strerror` text for an `IOError`, without the function name that NIO's description adds.
    static func of(_ error: any Error) -> String {
        guard let error = error as? IOError else { return "\(error)" }
        return String(cString: strerror(error.errnoCode))
    }
}
