// CallObserver.swift: observes an event loop's calls for the audit log, slow requests and failed logins.
// Belongs here: what is logged, and when. Never here: the line format (AuditRecord), the output (AuditLog).
// Source: etcd's --warning-unary-request-duration, whose line "request stats" scripts look for.

internal import Calls
internal import Diagnostics
internal import Etcd
internal import Logging
internal import Machine
internal import Member
internal import Services

/// The settings shared by the observers of all event loops.
struct ObserverSettings: Sendable {
    var audit: AuditLog?
    /// Unary calls that take longer are logged; 0 for none.
    var slowNanoseconds: Int64 = 0
    var logger: Logger
    /// Counts logins with a wrong name or password.
    var failedLogins: Counter
    /// The warning that suggests `--martlet-anonymous-status` when Status or MemberList is refused without a login.
    var anonymousStatusWarning: RateLimitedWarning?
    /// Gets the changes of users and roles.
    var events: EventJournal?
}

/// Observes the calls of one event loop; confined to that loop.
final class CallObserver {
    private let settings: ObserverSettings
    private let userName: (any ServiceCall) -> String?
    private var slowRequestRate = LineRate()
    private var loginRate = LineRate()
    private let responseNote = AuditResponseSlot()

    /// - Parameter userName: returns the user that a call's credentials currently map to.
    init(
        _ settings: ObserverSettings, userName: @escaping (any ServiceCall) -> String?
    ) {
        self.settings = settings
        self.userName = userName
    }

    /// Nil while the audit log is off.
    private var audit: AuditLog? { settings.audit?.isOn == true ? settings.audit : nil }

    /// Logs a request that creates a watch; for other methods, keeps the message to log when the call finishes.
    func received(_ call: any ClientCall, _ method: Method, _ message: [UInt8]) {
        let audit = audit
        // Resolve the user now, because the call itself may invalidate its token.
        if audit != nil || method.changesUsers, call.user == nil { call.user = userName(call) }
        if audit != nil, method.respondsWithWriteRevision {
            call.work = .auditedWrite(responseNote)
        }
        guard method == .watch else {
            // Keepalives are not charged to a memory account, so do not keep one that unknown fields have inflated.
            if method.kind != .bidi || audit != nil && message.count <= 256 {
                call.lastMessage = message
            }
            return
        }
        guard let audit else { return }
        let subject = AuditSubject.fields(of: method, message)
        // Only a request that creates a watch has a subject.
        guard !subject.isEmpty else { return }
        var record = record(of: call, method)
        record.event = "watch"
        record.subject = subject
        record.requestBytes = message.count
        audit.write(record.line(at: .now()))
    }

    /// Logs a call once its final status is known.
    func finished(_ call: any ClientCall, _ method: Method, _ code: GRPCCode, now: Int64) {
        let nanoseconds = max(0, now - call.startNanoseconds)
        if method == .status || method == .memberList,
            call.finalStatus == EtcdError.userNameEmpty.status
        {
            settings.anonymousStatusWarning?.log(
                """
                refused a Status or MemberList request without a login. If the client cannot log in first, as with \
                RabbitMQ and Patroni, set --martlet-anonymous-status
                """,
                ["remote": "\(call.remoteAddress)"], at: Tick(milliseconds: UInt64(now / 1_000_000))
            )
        }
        if let audit, method != .healthCheck, method != .healthList {
            var record = record(of: call, method)
            record.subject = AuditSubject.fields(of: method, call.lastMessage)
            record.requestBytes = call.receivedBytes
            record.responseBytes = call.sentBytes
            record.microseconds = nanoseconds / 1000
            record.code = code
            if let response = responseNote.take() {
                record.revision = response.header.revision
                if method == .txn { record.succeeded = response.succeeded }
            }
            record.error = call.finalStatus?.message ?? ""
            audit.write(record.line(at: .now()))
        }
        if code == .ok, method.changesUsers, let change = method.userChange(call.lastMessage) {
            noteAccess(change, by: call.user ?? call.certificateCommonName, at: call.remoteAddress)
        }
        // Report calls are exempt: they wait for unresponsive peers, and their response already names those peers.
        if method.kind == .unary, method != .report, settings.slowNanoseconds > 0,
            nanoseconds > settings.slowNanoseconds
        {
            reportSlow(call, method, code, nanoseconds, now: now)
        }
        if method == .authenticate, call.finalStatus?.isFailedLogin == true {
            reportFailedLogin(
                call.lastMessage, from: call.remoteAddress, call.finalStatus, now: now)
        }
        call.lastMessage = []
    }

    /// Records a change of users or roles as an event.
    func noteAccess(_ change: String, by name: String?, at address: String) {
        settings.events?.add(.access, of: "", "\(name ?? "a client") at \(address) \(change)")
    }

    /// Writes an audit record for an API v2 request, which has no gRPC method.
    func note(_ record: () -> AuditRecord) {
        guard let audit else { return }
        audit.write(record().line(at: .now()))
    }

    /// Reports an API v2 request with a wrong name or password.
    func loginFailed(name: String, from remoteAddress: String) {
        let request = AuthenticateRequest.with { $0.name = name }
        reportFailedLogin(
            request.encoded(), from: remoteAddress, EtcdError.authenticationFailed.status,
            now: Int64(MonotonicClock.nanoseconds))
    }

    /// Writes to the server log, so that password guessing is visible without an audit log.
    private func reportFailedLogin(
        _ message: [UInt8], from remoteAddress: String, _ status: RPCStatus?, now: Int64
    ) {
        settings.failedLogins.increment()
        guard let suppressed = loginRate.admit(at: now) else { return }
        let subject = AuditSubject.fields(of: .authenticate, message)
        let shown = String(decoding: subject.prefix(Self.nameBytesMax), as: UTF8.self)
        var metadata: Logger.Metadata = [
            "remote": "\(remoteAddress)", "login": "{\(shown)}",
            "error": "\(status?.message ?? "")",
        ]
        if suppressed > 0 { metadata["lines left out"] = "\(suppressed)" }
        settings.logger.warning("a login failed", metadata: metadata)
    }

    // The client chooses the name, so its length in the log is limited.
    private static let nameBytesMax = 256

    private func record(of call: any ClientCall, _ method: Method) -> AuditRecord {
        AuditRecord(
            rpc: method.path, remote: call.remoteAddress, user: call.user ?? userName(call),
            certificate: call.certificateCommonName, isGuest: call.credentials.isGuest)
    }

    private func reportSlow(
        _ call: any ClientCall, _ method: Method, _ code: GRPCCode, _ nanoseconds: Int64, now: Int64
    ) {
        guard let suppressed = slowRequestRate.admit(at: now) else { return }
        let subject = AuditSubject.fields(of: method, call.lastMessage)
        var metadata: Logger.Metadata = [
            "time spent": "\(DurationText.text(nanoseconds))", "remote": "\(call.remoteAddress)",
            "response type": "\(method.path)", "request size": "\(call.receivedBytes)",
            "response size": "\(call.sentBytes)", "code": "\(code.goName)",
            "request content": "{\(String(decoding: subject, as: UTF8.self))}",
        ]
        if suppressed > 0 { metadata["lines left out"] = "\(suppressed)" }
        settings.logger.warning("request stats", metadata: metadata)
    }
}

extension RPCStatus {
    /// Whether the status reports a wrong name or password, or a user without a password.
    fileprivate var isFailedLogin: Bool {
        self == EtcdError.authenticationFailed.status || self == EtcdError.noPasswordUser.status
    }
}

/// A rate limit for one kind of log line, so that logging does not add to an overload.
struct LineRate {
    private let linesMax: Int
    private let intervalNanoseconds: Int64
    private var interval: Int64 = .min
    private var count = 0
    private var suppressed = 0

    init(linesMax: Int = 10, intervalNanoseconds: Int64 = 1_000_000_000) {
        self.linesMax = linesMax
        self.intervalNanoseconds = intervalNanoseconds
    }

    /// Returns how many lines were suppressed since the last one, or nil if this line must be suppressed too.
    mutating func admit(at nanoseconds: Int64) -> Int? {
        let current = nanoseconds / intervalNanoseconds
        if current != interval {
            interval = current
            count = 0
        }
        guard count < linesMax else {
            suppressed += 1
            return nil
        }
        count += 1
        defer { suppressed = 0 }
        return suppressed
    }
}

/// Formats durations as etcd's log does.
enum DurationText {
    /// "1.234567s", "345.678ms" or "12.345µs".
    static func text(_ nanoseconds: Int64) -> String {
        switch nanoseconds {
        case 1_000_000_000...: decimal(nanoseconds / 1000, per: 1_000_000, digits: 6) + "s"
        case 1_000_000...: decimal(nanoseconds / 1000, per: 1000, digits: 3) + "ms"
        default: decimal(nanoseconds, per: 1000, digits: 3) + "µs"
        }
    }

    private static func decimal(_ value: Int64, per unit: Int64, digits: Int) -> String {
        let fraction = "\(value % unit)"
        return "\(value / unit)." + String(repeating: "0", count: digits - fraction.count)
            + fraction
    }
}
