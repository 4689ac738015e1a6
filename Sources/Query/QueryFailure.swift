// QueryFailure.swift: why a query has no response, or only a part of it.
// Belongs here: the cases, and making untrusted text safe to show. Never here: status codes (Services/Query).

package import Storage

/// Why a query has no response, or only a part of it.
package enum QueryFailure: Error, Equatable {
    /// SQLite rejects the statement, or the statement does more than read the views.
    case refused(String)
    case limitExceeded(String)
    /// All of the member's query slots are in use.
    case tooMany
    /// The query was canceled.
    case stopped
    /// The worker died or violated the protocol.
    case crashed(String)
    /// No worker is available on this member now.
    case unavailable(String)
    case store(StorageError)

    /// The maximum length of an error text; SQLite quotes whole values in some errors.
    private static let reasonBytesMax = 1024

    /// Escapes and truncates an error text, which may quote stored bytes, into one line.
    static func reason(_ bytes: UnsafeRawBufferPointer) -> String {
        let shown = UnsafeRawBufferPointer(rebasing: bytes.prefix(reasonBytesMax))
        return String(decoding: ReadableText.of(shown, keepsLines: false), as: UTF8.self)
            + (shown.count < bytes.count ? "..." : "")
    }
}
