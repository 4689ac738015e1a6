// QueryFailure.swift: why a query has no response, or only a part of it.
// Belongs here: the cases, and making untrusted text safe to show. Never here: status codes (Services/Query).

package import Storage

/// Why a query has no response, or only a part of it.
package enum QueryFailure: Error, Equatable {
    /// SQLite rejects the statement, or the statement does more than read the views.
    case refused(String)
    /// It exceeds a limit.
    case limitExceeded(String)
    /// All slots of the member are taken.
    case tooMany
    /// It was cancelled.
    case stopped
    /// Its worker died or violated the protocol.
    case crashed(String)
    /// No worker can run it on this member now.
    case unavailable(String)
    case store(StorageError)

    /// Bytes of a reason that are shown; SQLite quotes whole values in some errors.
    private static let reasonBytesMax = 1024

    /// An error text that may quote stored bytes, as one line of bounded length.
    static func reason(_ bytes: UnsafeRawBufferPointer) -> String {
        let shown = UnsafeRawBufferPointer(rebasing: bytes.prefix(reasonBytesMax))
        return String(decoding: ReadableText.of(shown, keepsLines: false), as: UTF8.self)
            + (shown.count < bytes.count ? "..." : "")
    }
}
