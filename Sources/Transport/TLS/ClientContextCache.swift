// ClientContextCache.swift: keeps a blocking client's TLS context until its files change.
// Belongs here: when the files are parsed again. Never here: their contents (TLSContext.swift).
// Parsing the system's CA bundle costs many times as much as a handshake.

import Calls
import NIOCore
import Synchronization

final class ClientContextCache: Sendable {
    private struct Loaded {
        let context: TLSContext
        let stamps: [FileStamp]
        var expiry: NIODeadline
    }

    /// Bounds the delay of a change that no stamp shows, such as an edit of a file in `SSL_CERT_DIR`.
    static let ageMax = TimeAmount.minutes(10)

    private let settings: ClientTLS
    private let protocolName: String
    private let paths: [String]
    private let loaded = Mutex<Loaded?>(nil)

    /// - Parameter name: the ALPN protocol name.
    init(_ settings: ClientTLS, speaking name: String) {
        self.settings = settings
        protocolName = name
        let trusted = settings.trustedCAFile.isEmpty ? SystemTrust.paths : [settings.trustedCAFile]
        paths = trusted + [settings.certificateFile, settings.keyFile].filter { !$0.isEmpty }
    }

    /// The context for the files as they are now; CAs that were removed are never used as a fallback.
    func current(at now: NIODeadline) throws(ClientError) -> TLSContext {
        try loaded.withLock { (loaded) throws(ClientError) in
            // The stamps come first, so that a write during the parsing causes another reload.
            let stamps = paths.map { FileStamp(path: $0) }
            if let loaded, loaded.stamps == stamps, now < loaded.expiry { return loaded.context }
            do throws(TransportError) {
                let context = try TLSContext(client: settings, speaking: protocolName)
                loaded = Loaded(context: context, stamps: stamps, expiry: now + Self.ageMax)
                return context
            } catch {
                guard loaded != nil else { throw .tls(error) }
                // A file that was valid before is probably being rewritten, so a retry may succeed.
                throw .connection(reason: "\(error)", fault: .localFile)
            }
        }
    }

    /// Makes the next call parse the files again, unless `context` has been replaced already.
    func invalidate(_ context: TLSContext) {
        loaded.withLock { if $0?.context === context { $0?.expiry = .distantPast } }
    }
}
