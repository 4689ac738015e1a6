// SourceSocket.swift: a standby's gRPC connection to a member of its source.
// Belongs here: TLS settings and waiting. Never here: which calls are made (Standby/SourceClient.swift).

internal import Etcd
internal import Machine
internal import Member
internal import Settings
internal import Standby
internal import Transport

/// Confined to the standby's thread.
final class SourceSocket: SourceConnection {
    /// A wait checks for an interruption this often.
    private static let sliceMilliseconds: UInt64 = 100

    private let client: GRPCClient
    private let isInterrupted: () -> Bool

    /// Reads the certificates, so that a renewed one is used by the next connection.
    init(
        to url: EndpointURL, _ settings: StandbySettings, messageBytesMax: Int, windowBytes: Int32,
        isInterrupted: @escaping () -> Bool
    )
        throws(StandbyFailure)
    {
        let target = settings.target(url)
        client = try Self.calling { () throws(ClientError) in
            try GRPCClient(to: target, windowBytes: windowBytes)
        }
        client.messageBytesMax = messageBytesMax
        self.isInterrupted = isInterrupted
    }

    func begin(_ method: Method, _ request: [UInt8], token: String) throws(StandbyFailure) {
        try Self.calling { () throws(ClientError) in
            try method == .watch
                ? client.beginStream(method.path, request, token: token)
                : client.begin(method.path, request, token: token)
            try client.flush()
        }
    }

    func wait(milliseconds: UInt64) throws(StandbyFailure) -> Bool {
        let deadline = MonotonicClock.now.advanced(milliseconds: milliseconds)
        repeat {
            guard !isInterrupted() else { throw .interrupted }
            let slice = Int32(min(deadline.since(MonotonicClock.now), Self.sliceMilliseconds))
            do throws(ClientError) {
                if try client.poll(milliseconds: slice) { return true }
            } catch {
                throw client.hasOversizedMessage ? .tooLarge : .failed("\(error)")
            }
        } while MonotonicClock.now < deadline
        return false
    }

    func next() throws(StandbyFailure) -> [UInt8]? { try Self.calling(client.next) }

    func pipeline(_ method: Method, _ requests: [[UInt8]], token: String) throws(StandbyFailure)
        -> [[UInt8]]
    {
        try Self.calling { () throws(ClientError) in
            try client.pipeline(method.path, requests, token: token, timeoutMilliseconds: 5000).map
            {
                (result) throws(ClientError) in try result.get()
            }
        }
    }

    private static func calling<Result>(_ body: () throws(ClientError) -> Result)
        throws(StandbyFailure) -> Result
    {
        do throws(ClientError) {
            return try body()
        } catch .refused(let status) {
            throw .refused(status)
        } catch {
            throw .failed("\(error)")
        }
    }
}

extension StandbySettings {
    /// Reads the quota from the metrics of a member of the source; nil if its client port serves none.
    func quotaBytes(at url: EndpointURL) -> Int64? {
        do throws(ClientError) {
            let text = try HTTPClient.request(target(url), "GET", "/metrics").body
            let prefix = "etcd_server_quota_backend_bytes ".utf8
            return text.split(separator: UInt8(ascii: "\n")).first { $0.starts(with: prefix) }
                .flatMap { Double(String(decoding: $0.dropFirst(prefix.count), as: UTF8.self)) }
                .flatMap { Int64(exactly: $0.rounded()) }
        } catch {
            return nil
        }
    }

    func target(_ url: EndpointURL) -> ClientTarget {
        ClientTarget(
            host: url.host, port: url.scheme.isUnix ? nil : url.port,
            tls: url.scheme.isSecure ? tls : nil)
    }

    private var tls: ClientTLS {
        var tls = ClientTLS()
        (tls.trustedCAFile, tls.certificateFile, tls.keyFile) = (caFile, certFile, keyFile)
        tls.skipsVerification = skipsVerification
        return tls
    }
}
