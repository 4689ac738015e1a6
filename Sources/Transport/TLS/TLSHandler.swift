// TLSHandler.swift: a channel handler that implements TLS for one connection with OpenSSL.
// Belongs here: handshake, encryption, decryption, orderly close. Never here: certificates (TLSContext.swift).
// OpenSSL accesses our ByteBuffers through a custom BIO (ByteBufferBIO.swift), so bytes are copied once in each
// direction. Plaintext is encrypted on write, and the records are sent on the next flush.

import COpenSSL
import Calls
import NIOCore

/// Fired down the pipeline when the TLS handshake completes.
struct TLSHandshakeEvent: Sendable {
    var applicationProtocol: String?
    var commonName: String?
    var isGuest = false
    /// Nil unless the remote side has a certificate, and those are recorded.
    var admission: ClientCertificates.Admission?
    /// The number of certificates that a client has sent.
    var certificateCount: Int
    var inspection: TLSInspection
}

/// The result of the `inspect` callback's check of the remote side's certificate.
struct TLSInspection: Sendable {
    /// The reason to reject the certificate; nil if it is acceptable.
    var fault: String?
    /// The certificate, if its names are needed later to identify a member.
    var certificate: PeerCertificate?
}

enum TLSRole {
    case accepting
    /// The server's certificate must match `host`, a name or IP address; nil skips that check.
    case dialing(host: String?)
}

// Guarded by the connection's event loop.
final class TLSHandler: ChannelDuplexHandler, @unchecked Sendable {
    typealias InboundIn = ByteBuffer
    typealias InboundOut = ByteBuffer
    typealias OutboundIn = ByteBuffer
    typealias OutboundOut = ByteBuffer

    private enum State {
        case handshaking
        case open
        case closed
    }

    private let role: TLSRole
    private let buffers: TLSBuffers
    private let tlsContext: TLSContext
    private let peer: String
    private let timeoutNanoseconds: Int64
    private var ssl: OpaquePointer?
    private var state = State.handshaking
    private var timeout: Scheduled<Void>?
    private var promise: EventLoopPromise<Void>?
    private let report: (TransportEvent) -> Void
    private let inspect: (OpaquePointer) -> TLSInspection
    private var hasReceived = false
    private var lending = BufferLending()
    /// Where the client's certificate is recorded; nil for nowhere.
    var clientCertificates: ClientCertificates?
    private var admission: ClientCertificates.Admission?
    /// The pin of the client's key, once its verification has computed it.
    private var pin: String?

    /// Records that OpenSSL has not read yet.
    var received = ByteBuffer()
    /// Records that have not been flushed yet; empty without capacity when there are none.
    var records = ByteBuffer()

    /// Creates the handler of one connection; `inspect` checks the remote side's certificate after the handshake, and
    /// both callbacks run on the connection's event loop.
    init(
        role: TLSRole, buffers: TLSBuffers, context: TLSContext, peer: String,
        timeoutNanoseconds: Int64, report: @escaping (TransportEvent) -> Void,
        inspect: @escaping (OpaquePointer) -> TLSInspection = { _ in TLSInspection() }
    ) {
        self.role = role
        self.buffers = buffers
        self.tlsContext = context
        self.peer = peer
        self.timeoutNanoseconds = timeoutNanoseconds
        self.report = report
        self.inspect = inspect
    }

    func handlerAdded(context: ChannelHandlerContext) {
        let owner = Unmanaged.passUnretained(self).toOpaque()
        ERR_clear_error()
        guard let ssl = SSL_new(tlsContext.pointer), let bio = ByteBufferBIO.make(owner: owner)
        else {
            fail(context, OpenSSLErrors.take())
            return
        }
        SSL_set_bio(ssl, bio, bio)
        self.ssl = ssl
        let channel = context.channel
        timeout = context.eventLoop.scheduleTask(in: .nanoseconds(timeoutNanoseconds)) {
            self.report(.connectionTimedOut(peer: self.peer, phase: "TLS handshake"))
            channel.close(promise: nil)
        }
        switch role {
        case .accepting:
            SSL_set_accept_state(ssl)
        case .dialing(let host):
            if let host, !TLSContext.expect(host, of: ssl) {
                fail(context, "cannot check certificates for \(host): \(OpenSSLErrors.take())")
                return
            }
            SSL_set_connect_state(ssl)
            if context.channel.isActive { begin(context) }
        }
    }

    func channelActive(context: ChannelHandlerContext) {
        if case .dialing = role { begin(context) }
        context.fireChannelActive()
    }

    /// Sends the ClientHello.
    private func begin(_ context: ChannelHandlerContext) {
        guard state == .handshaking, let ssl, SSL_get_state(ssl) == TLS_ST_BEFORE else { return }
        handshake(context)
        flushRecords(context)
    }

    func handlerRemoved(context: ChannelHandlerContext) {
        release()
    }

    func channelInactive(context: ChannelHandlerContext) {
        // A load balancer's health check connects and closes without sending data, which is not worth a report.
        let isProbe = if case .accepting = role { !hasReceived } else { false }
        if state == .handshaking, !isProbe {
            let side = if case .accepting = role { "client" } else { "other side" }
            report(.handshakeFailed(peer: peer, reason: "the \(side) closed the connection"))
        }
        release()
        context.fireChannelInactive()
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        var buffer = unwrapInboundIn(data)
        if received.readableBytes == 0 {
            received = buffer
        } else {
            received.writeBuffer(&buffer)
        }
        if state == .handshaking { handshake(context) }
        if state == .open { decrypt(context) }
        if received.readableBytes == 0 { received = ByteBuffer() }
        flushRecords(context)
    }

    func write(context: ChannelHandlerContext, data: NIOAny, promise: EventLoopPromise<Void>?) {
        let buffer = unwrapOutboundIn(data)
        guard state == .open, let ssl else {
            promise?.fail(ChannelError.ioOnClosedChannel)
            return
        }
        if let promise {
            if let earlier = self.promise {
                earlier.futureResult.cascade(to: promise)
            } else {
                self.promise = promise
            }
        }
        guard buffer.readableBytes > 0 else { return }
        ERR_clear_error()
        var written = 0
        let result = buffer.withUnsafeReadableBytes {
            SSL_write_ex(ssl, $0.baseAddress, $0.count, &written)
        }
        if result != 1 || written != buffer.readableBytes { fail(context, OpenSSLErrors.take()) }
    }

    func flush(context: ChannelHandlerContext) {
        flushRecords(context)
        context.flush()
    }

    func close(context: ChannelHandlerContext, mode: CloseMode, promise: EventLoopPromise<Void>?) {
        if state == .open, let ssl {
            ERR_clear_error()
            _ = SSL_shutdown(ssl)
            flushRecords(context)
        }
        release()
        context.close(mode: mode, promise: promise)
    }

    // MARK: Handshake

    private func handshake(_ context: ChannelHandlerContext) {
        guard let ssl else { return }
        // 0x16 begins every TLS handshake record.
        if case .accepting = role, !hasReceived,
            let first = received.getInteger(at: received.readerIndex, as: UInt8.self)
        {
            guard first == 0x16 else {
                report(.plainTextOnTLS(peer: peer))
                release()
                context.close(promise: nil)
                return
            }
            hasReceived = true
        }
        ERR_clear_error()
        let result = SSL_do_handshake(ssl)
        if result == 1 {
            guard record(ssl, of: context.channel) else {
                return fail(context, "its key is locked out or unknown, or its CA was retired")
            }
            state = .open
            timeout?.cancel()
            timeout = nil
            flushRecords(context)
            context.fireUserInboundEventTriggered(
                TLSHandshakeEvent(
                    applicationProtocol: Self.applicationProtocol(of: ssl),
                    commonName: Self.commonName(of: ssl), isGuest: tlsContext.isGuest(ssl),
                    admission: admission,
                    certificateCount: Self.certificateCount(of: ssl), inspection: inspect(ssl)))
            return
        }
        guard SSL_get_error(ssl, result) != SSL_ERROR_WANT_READ else { return }
        let fault = ConnectionFault(failedTLS: ssl)
        fail(context, Self.failureText(of: ssl), fault)
    }

    /// Returns false if the client's key is refused.
    private func record(_ ssl: OpaquePointer, of channel: any Channel) -> Bool {
        let chain = CertificateStore.elements(of: SSL_get0_verified_chain(ssl))
            .map(Certificate.init(retaining:))
        guard let clientCertificates, !chain.isEmpty else { return true }
        admission = clientCertificates.opened(
            ClientCertificates.Entry(chain[0], issuer: chain.last, from: peer),
            key: clientCertificates.key(of: chain, pin: pin), trusting: tlsContext.authorities
        ) { milliseconds in
            channel.eventLoop.scheduleTask(in: .milliseconds(milliseconds)) {
                channel.close(promise: nil)
            }
        }
        return admission != nil
    }

    private static func failureText(of ssl: OpaquePointer) -> String {
        let text = OpenSSLErrors.take()
        let verdict = SSL_get_verify_result(ssl)
        guard verdict != Int(X509_V_OK) else { return text }
        return "\(text): \(String(cString: X509_verify_cert_error_string(verdict)))"
    }

    private static func applicationProtocol(of ssl: OpaquePointer) -> String? {
        var name: UnsafePointer<UInt8>?
        var count: UInt32 = 0
        SSL_get0_alpn_selected(ssl, &name, &count)
        guard let name, count > 0 else { return nil }
        return UnsafeRawBufferPointer(start: name, count: Int(count)).text
    }

    private static func certificateCount(of ssl: OpaquePointer) -> Int {
        guard SSL_get0_peer_certificate(ssl) != nil else { return 0 }
        // On a server, the chain excludes the client's own certificate.
        return 1 + Int(max(OPENSSL_sk_num(SSL_get_peer_cert_chain(ssl)), 0))
    }

    static func commonName(of ssl: OpaquePointer) -> String? {
        guard let certificate = SSL_get0_peer_certificate(ssl),
            SSL_get_verify_result(ssl) == Int(X509_V_OK),
            let subject = X509_get_subject_name(certificate)
        else { return nil }
        // If the subject has several common names, the last one is used, as in etcd.
        var index: Int32 = -1
        var next = X509_NAME_get_index_by_NID(subject, NID_commonName, index)
        while next >= 0 {
            index = next
            next = X509_NAME_get_index_by_NID(subject, NID_commonName, index)
        }
        guard index >= 0, let entry = X509_NAME_get_entry(subject, index) else { return nil }
        var bytes: UnsafeMutablePointer<UInt8>?
        let count = ASN1_STRING_to_UTF8(&bytes, X509_NAME_ENTRY_get_data(entry))
        guard count >= 0, let bytes else { return nil }
        defer { CRYPTO_free(bytes, #file, #line) }
        return UnsafeRawBufferPointer(start: bytes, count: Int(count)).text
    }

    // MARK: Records

    private func decrypt(_ context: ChannelHandlerContext) {
        ERR_clear_error()
        while state == .open, let ssl {
            // Plaintext is shorter than its records, so this suffices unless OpenSSL has buffered a partial record.
            buffers.plaintext.clear(
                minimumCapacity: min(received.readableBytes, Limits.plaintextBytesMax))
            let outcome = readRecords(ssl)
            if buffers.plaintext.readableBytes > 0 {
                context.fireChannelRead(wrapInboundOut(buffers.plaintext))
            }
            switch outcome {
            case .full: continue
            case .needsMore: return
            case .closed: return endInput(context)
            case .failed(let reason, let fault):
                fail(context, reason, fault)
                return
            }
        }
    }

    /// Handles the end of the TLS input like a TCP half-close.
    private func endInput(_ context: ChannelHandlerContext) {
        received = ByteBuffer()
        guard context.channel.allowsHalfClosure else { return context.close(promise: nil) }
        context.fireUserInboundEventTriggered(ChannelEvent.inputClosed)
    }

    private enum ReadOutcome {
        case full
        case needsMore
        case closed
        case failed(String, ConnectionFault)
    }

    /// Decrypts into the shared plaintext buffer until it has `Limits.plaintextBytesMax` or the input is consumed.
    private func readRecords(_ ssl: OpaquePointer) -> ReadOutcome {
        while buffers.plaintext.readableBytes < Limits.plaintextBytesMax {
            var result: Int32 = 0
            buffers.plaintext.writeWithUnsafeMutableBytes(minimumWritableBytes: 1) { buffer in
                var count = 0
                result = SSL_read_ex(ssl, buffer.baseAddress, buffer.count, &count)
                return count
            }
            if result == 1 {
                // Skip a read that would return nothing, since it costs as much as decrypting a small record.
                if received.readableBytes == 0, SSL_has_pending(ssl) == 0 { return .needsMore }
                continue
            }
            switch SSL_get_error(ssl, result) {
            case SSL_ERROR_WANT_READ: return .needsMore
            case SSL_ERROR_ZERO_RETURN: return .closed
            default:
                let fault = ConnectionFault(failedTLS: ssl)
                return .failed(OpenSSLErrors.take(), fault)
            }
        }
        return .full
    }

    private func flushRecords(_ context: ChannelHandlerContext) {
        guard records.readableBytes > 0 || promise != nil else { return }
        let promise = self.promise
        self.promise = nil
        // Detach the buffer first: the promise's callbacks may write more before `writeAndFlush` returns.
        var outgoing = records
        records = ByteBuffer()
        context.writeAndFlush(
            wrapOutboundOut(lending.content(of: outgoing, for: context)), promise: promise)
        guard outgoing.capacity > 0 else { return }
        lending.wrote(&outgoing)
        buffers.release(outgoing)
    }

    private func fail(
        _ context: ChannelHandlerContext, _ reason: String, _ fault: ConnectionFault = .other
    ) {
        report(
            state == .handshaking
                ? .handshakeFailed(peer: peer, reason: reason, fault: fault)
                : .connectionFailed(peer: peer, reason: "TLS: \(reason)", fault: fault))
        // Send the alert that OpenSSL has written for the remote side.
        flushRecords(context)
        release()
        context.close(promise: nil)
    }

    private func release() {
        state = .closed
        timeout?.cancel()
        timeout = nil
        promise?.fail(ChannelError.ioOnClosedChannel)
        promise = nil
        if let number = admission.take()?.number { clientCertificates?.closed(number) }
        if let ssl { SSL_free(ssl) }
        ssl = nil
        received = ByteBuffer()
        records = ByteBuffer()
    }

    /// Looks at a client's own certificate during its verification, and records it if it has expired.
    ///
    /// OpenSSL checks a certificate's dates after the signatures of its whole chain.
    ///
    /// - Returns: false if its key is refused; the client then gets the alert of a revoked certificate.
    static func examine(_ store: OpaquePointer?, isGood: Bool) -> Bool {
        let hasExpired = !isGood && X509_STORE_CTX_get_error(store) == X509_V_ERR_CERT_HAS_EXPIRED
        guard isGood || hasExpired, X509_STORE_CTX_get_error_depth(store) == 0,
            let ssl = X509_STORE_CTX_get_ex_data(store, SSL_get_ex_data_X509_STORE_CTX_idx())
        else { return true }
        let chain = CertificateStore.elements(of: X509_STORE_CTX_get0_chain(store))
            .map(Certificate.init(retaining:))
        var isRefused = false
        ByteBufferBIO.with(SSL_get_rbio(OpaquePointer(ssl))) { handler in
            guard let table = handler.clientCertificates, !chain.isEmpty else { return }
            let key = table.key(of: chain, pin: handler.pin)
            if !key.pin.isEmpty { handler.pin = key.pin }
            isRefused = table.refuses(key)
            guard hasExpired, !isRefused else { return }
            var entry = ClientCertificates.Entry(chain[0], issuer: nil, from: handler.peer)
            entry.isRefused = true
            table.remember(entry)
        }
        if isRefused { X509_STORE_CTX_set_error(store, X509_V_ERR_CERT_REVOKED) }
        return !isRefused
    }

    // MARK: Called by the BIO

    func readRecord(into buffer: UnsafeMutableRawBufferPointer) -> Int {
        let count = min(buffer.count, received.readableBytes)
        guard count > 0 else { return 0 }
        received.readWithUnsafeReadableBytes { bytes in
            buffer.copyMemory(from: UnsafeRawBufferPointer(rebasing: bytes[..<count]))
            return count
        }
        return count
    }

    func writeRecord(_ bytes: UnsafeRawBufferPointer) {
        if records.capacity == 0 { records = buffers.take() }
        records.writeBytes(bytes)
    }
}
