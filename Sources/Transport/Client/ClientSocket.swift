// ClientSocket.swift: a blocking client connection, with or without TLS, for command-line tools.
// Belongs here: connecting, the handshake, bytes. Never here: HTTP (GRPCClient.swift), event loops, which never block.
// Source: socket(7), tcp(7); openssl.org, SSL_connect(3).

import COpenSSL
public import Calls
import Glibc

/// A server's address and the TLS settings for connecting to it.
public struct ClientTarget: Sendable {
    /// An IP address or host name, or the path of a Unix socket.
    public var host: String
    /// The port; nil for a Unix socket.
    public var port: Int?
    /// Nil for plain text.
    public var tls: ClientTLS?
    /// The value of the Proxy-Authorization header, if this target is a proxy.
    package var proxyAuthorization: String?
    /// How long the server may be unresponsive; nil for the defaults.
    package var timeoutMilliseconds: Int?

    /// Creates a target.
    public init(host: String, port: Int?, tls: ClientTLS? = nil) {
        self.host = host
        self.port = port
        self.tls = tls
    }

    /// The value of the `Host` header: `authority` without a default port.
    package var hostHeader: String {
        guard port == (tls == nil ? 80 : 443) else { return authority }
        return host.contains(":") ? "[\(host)]" : host
    }

    /// Whether a connection to the address succeeds; blocks while trying.
    package var acceptsConnections: Bool {
        do throws(ClientError) {
            _ = try ClientSocket(to: ClientTarget(host: host, port: port))
            return true
        } catch {
            return false
        }
    }

    /// The certificate that the server presents, unverified; nil if it does not speak TLS.
    ///
    /// - Parameter name: the ALPN protocol name.
    package func servedCertificate(speaking name: String = "h2") -> Certificate? {
        var unverified = tls ?? ClientTLS()
        unverified.skipsVerification = true
        do throws(ClientError) {
            let target = ClientTarget(host: host, port: port, tls: unverified)
            return try ClientSocket(to: target, speaking: name).serverCertificate
        } catch {
            return nil
        }
    }

    /// The host and port as an HTTP authority.
    var authority: String {
        guard let port else { return "localhost" }
        return host.contains(":") ? "[\(host)]:\(port)" : "\(host):\(port)"
    }
}

/// A client's certificate and its settings for verifying servers.
public struct ClientTLS: Sendable {
    /// The CA file; empty for the system's CAs.
    public var trustedCAFile = ""
    /// The client certificate; empty for none.
    public var certificateFile = ""
    /// The certificate's key.
    public var keyFile = ""
    /// Whether verification of the server's certificate is skipped.
    public var skipsVerification = false
    /// Whether the certificate must match the host name; false if `trustedCAFile` is the server's own certificate.
    public var checksHost = true

    /// Creates settings with the system's CAs and no client certificate.
    public init() {}

    /// Throws unless the files can be loaded.
    package func check() throws(TransportError) { _ = try TLSContext(client: self) }
}

/// The reason why a request to a server failed.
public enum ClientError: Error, Equatable, Sendable, CustomStringConvertible {
    /// The connection could not be established, broke, or timed out.
    case connection(reason: String, fault: ConnectionFault = .other)
    /// A TLS file or setting is invalid.
    case tls(TransportError)
    /// The server violated the protocol.
    case protocolError(reason: String)
    /// The server rejected or aborted the call.
    case refused(RPCStatus)

    /// The kind of failure; the meaning of a refusal depends on the call.
    package var fault: ConnectionFault {
        switch self {
        case .connection(_, let fault): fault
        case .tls: .localFile
        case .protocolError: .scheme
        case .refused: .other
        }
    }

    /// One line for the operator.
    public var description: String {
        switch self {
        case .connection(let reason, _), .protocolError(let reason): reason
        case .tls(let error): "\(error)"
        case .refused(let status): status.message.isEmpty ? "\(status.code)" : status.message
        }
    }
}

/// An open connection; confined to one thread.
final class ClientSocket {
    let descriptor: Int32
    /// The timeout for connecting and for each send or receive, in milliseconds.
    private let timeout: Int
    private var context: TLSContext?
    private var ssl: OpaquePointer?

    /// - Parameters:
    ///   - name: the ALPN protocol name.
    ///   - proxy: an HTTP proxy; if `target` uses TLS, the proxy opens a tunnel and sees only the destination.
    ///   - context: a context for the same TLS settings and protocol; nil to load their files.
    init(
        to target: ClientTarget, speaking name: String = "h2", through proxy: ClientTarget? = nil,
        context: TLSContext? = nil
    ) throws(ClientError) {
        self.context = context
        timeout = target.timeoutMilliseconds ?? 5000
        descriptor = try Self.dial(proxy ?? target, timeout: timeout)
        guard let settings = target.tls else { return }
        if let proxy { try openTunnel(to: target, authorization: proxy.proxyAuthorization) }
        try handshake(settings, host: target.host, speaking: name)
    }

    deinit {
        if let ssl { SSL_free(ssl) }
        close(descriptor)
    }

    /// The certificate that the server presented; nil without TLS.
    var serverCertificate: Certificate? {
        ssl.flatMap { SSL_get1_peer_certificate($0) }.map(Certificate.init(owning:))
    }

    /// All certificates that the server presented, beginning with its own.
    var serverChain: [Certificate] {
        CertificateStore.elements(of: ssl.flatMap { SSL_get_peer_cert_chain($0) }).map {
            X509_up_ref($0)
            return Certificate(owning: $0)
        }
    }

    // MARK: connecting

    private static func dial(_ target: ClientTarget, timeout: Int) throws(ClientError) -> Int32 {
        guard let port = target.port else { return try dial(file: target.host, timeout: timeout) }
        var hints = addrinfo()
        hints.ai_socktype = Int32(SOCK_STREAM.rawValue)
        var list: UnsafeMutablePointer<addrinfo>?
        let code = getaddrinfo(target.host, "\(port)", &hints, &list)
        guard code == 0 else {
            throw .connection(
                reason: "\(target.host): \(String(cString: gai_strerror(code)))",
                fault: code == EAI_AGAIN ? .lookupTimedOut : .unknownName)
        }
        defer { freeaddrinfo(list) }
        var reason = "no address"
        var fault = ConnectionFault.unknownName
        var next = list
        while let entry = next?.pointee {
            next = entry.ai_next
            let descriptor = open(entry.ai_family, timeout: timeout)
            if connect(descriptor, entry.ai_addr, entry.ai_addrlen) == 0 { return descriptor }
            let failure = errno
            fault = ConnectionFault(errno: failure)
            reason = failure == EINPROGRESS ? "no response" : String(cString: strerror(failure))
            close(descriptor)
        }
        throw .connection(
            reason: "cannot connect to \(target.host):\(port): \(reason)", fault: fault)
    }

    private static func dial(file path: String, timeout: Int) throws(ClientError) -> Int32 {
        var address = sockaddr_un()
        address.sun_family = sa_family_t(AF_UNIX)
        let capacity = MemoryLayout.size(ofValue: address.sun_path)
        let name = Array(path.utf8)
        guard name.count < capacity else {
            throw .connection(reason: "the path \(path) is too long for a Unix socket")
        }
        withUnsafeMutableBytes(of: &address.sun_path) { $0.copyBytes(from: name) }
        let descriptor = open(AF_UNIX, timeout: timeout)
        let code = withUnsafePointer(to: &address) {
            $0.withMemoryRebound(to: sockaddr.self, capacity: 1) {
                connect(descriptor, $0, socklen_t(MemoryLayout<sockaddr_un>.size))
            }
        }
        guard code == 0 else {
            let failure = errno
            close(descriptor)
            throw .connection(
                reason: "cannot connect to \(path): \(String(cString: strerror(failure)))",
                fault: ConnectionFault(errno: failure))
        }
        return descriptor
    }

    private static func open(_ family: Int32, timeout milliseconds: Int) -> Int32 {
        let descriptor = socket(family, Int32(SOCK_STREAM.rawValue) | O_CLOEXEC, 0)
        var timeout = timeval(tv_sec: milliseconds / 1000, tv_usec: milliseconds % 1000 * 1000)
        for name in [SO_SNDTIMEO, SO_RCVTIMEO] {
            setsockopt(
                descriptor, SOL_SOCKET, name, &timeout, socklen_t(MemoryLayout<timeval>.size))
        }
        TCPKeepalive.client.enable(onDescriptor: descriptor)
        var isOn: Int32 = 1
        setsockopt(
            descriptor, Int32(IPPROTO_TCP), TCP_NODELAY, &isOn, socklen_t(MemoryLayout<Int32>.size))
        return descriptor
    }

    // MARK: TLS

    /// Opens a tunnel through a proxy (RFC 9110, CONNECT).
    private func openTunnel(to target: ClientTarget, authorization: String?) throws(ClientError) {
        let authorizationHeader = authorization.map { "Proxy-Authorization: \($0)\r\n" } ?? ""
        let request = Array(
            "CONNECT \(target.authority) HTTP/1.1\r\nHost: \(target.authority)\r\n\(authorizationHeader)\r\n"
                .utf8
        )
        do {
            let buffer = UnsafeMutableRawBufferPointer.allocate(
                byteCount: request.count, alignment: 1)
            defer { buffer.deallocate() }
            buffer.copyBytes(from: request)
            try write(UnsafeRawBufferPointer(buffer))
        }
        // Read byte by byte, because everything after the proxy's response belongs to TLS.
        let byte = UnsafeMutableRawBufferPointer.allocate(byteCount: 1, alignment: 1)
        defer { byte.deallocate() }
        let reader = HTTPResponseReader(method: "CONNECT")
        let failure = "the proxy did not open a tunnel to \(target.authority)"
        while try read(into: byte) == 1 {
            guard let response = try reader.read(UnsafeRawBufferPointer(byte)) else { continue }
            guard response.status / 100 == 2 else {
                throw .protocolError(reason: "\(failure): HTTP status \(response.status)")
            }
            return
        }
        throw .protocolError(reason: failure)
    }

    private func handshake(
        _ settings: ClientTLS, host: String, speaking name: String
    ) throws(ClientError) {
        do throws(TransportError) {
            if context == nil { context = try TLSContext(client: settings, speaking: name) }
        } catch {
            throw .tls(error)
        }
        guard let ssl = SSL_new(context?.pointer) else {
            throw .tls(.tlsSetting("OpenSSL cannot make a connection: \(OpenSSLErrors.take())"))
        }
        self.ssl = ssl
        let isHostSet =
            settings.skipsVerification || !settings.checksHost || TLSContext.expect(host, of: ssl)
        guard isHostSet, SSL_set_fd(ssl, descriptor) == 1 else {
            throw .tls(.tlsSetting("\(host) is not a valid name for a certificate"))
        }
        let result = SSL_connect(ssl)
        guard result == 1 else {
            guard SSL_get_error(ssl, result) != SSL_ERROR_WANT_READ else {
                throw .connection(
                    reason: "the TLS handshake with \(host) was not finished in time",
                    fault: .stalled)
            }
            let fault = ConnectionFault(failedTLS: ssl)
            let verdict = SSL_get_verify_result(ssl)
            let reason =
                verdict == X509_V_OK
                ? OpenSSLErrors.take() : String(cString: X509_verify_cert_error_string(verdict))
            ERR_clear_error()
            throw .connection(
                reason: "the TLS handshake with \(host) failed: \(reason)", fault: fault)
        }
    }

    // MARK: bytes

    func write(_ bytes: UnsafeRawBufferPointer) throws(ClientError) {
        var rest = bytes
        while !rest.isEmpty {
            let count =
                if let ssl { Int(SSL_write(ssl, rest.baseAddress, Int32(rest.count))) } else {
                    send(descriptor, rest.baseAddress, rest.count, Int32(MSG_NOSIGNAL))
                }
            if count < 0, ssl == nil, errno == EINTR { continue }
            guard count > 0 else { throw writeError() }
            rest = UnsafeRawBufferPointer(rebasing: rest[count...])
        }
    }

    /// Whether data, EOF or an error arrives in time; it waits no longer than `read` does.
    func waitForInput(milliseconds: Int64) -> Bool {
        if let ssl, SSL_pending(ssl) > 0 { return true }
        var request = pollfd(fd: descriptor, events: Int16(POLLIN), revents: 0)
        return poll(&request, 1, Int32(min(milliseconds, Int64(timeout)))) != 0
    }

    /// Blocks for data; returns the byte count, 0 if the server closed the connection, or nil after `timeout`.
    func read(into buffer: UnsafeMutableRawBufferPointer) throws(ClientError) -> Int? {
        while true {
            if let ssl {
                let count = SSL_read(ssl, buffer.baseAddress, Int32(buffer.count))
                if count > 0 { return Int(count) }
                switch SSL_get_error(ssl, count) {
                case SSL_ERROR_ZERO_RETURN: return 0
                case SSL_ERROR_WANT_READ: return nil
                default: break
                }
            } else {
                let count = recv(descriptor, buffer.baseAddress, buffer.count, 0)
                if count >= 0 { return count }
                if errno == EINTR { continue }
                if errno == EAGAIN { return nil }
            }
            throw lastError()
        }
    }

    /// With TLS 1.3, a server refuses a certificate after the client's handshake has ended, and its alert says why.
    private func writeError() -> ClientError {
        let isReset = [EPIPE, ECONNRESET].contains(errno)
        let error = lastError()
        var byte: UInt8 = 0
        guard isReset, let ssl, SSL_read(ssl, &byte, 1) <= 0, ERR_peek_error() != 0 else {
            return error
        }
        return lastError()
    }

    private func lastError() -> ClientError {
        let system = errno
        let isTLS = ssl != nil && ERR_peek_error() != 0
        let fault = isTLS ? ConnectionFault(failedTLS: ssl) : ConnectionFault(errno: system)
        let reason = isTLS ? OpenSSLErrors.take() : String(cString: strerror(system))
        return .connection(reason: "the connection broke: \(reason)", fault: fault)
    }
}
