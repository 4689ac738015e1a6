// HTTPConnectionPool.swift: blocking HTTP/1.1 requests to one server over persistent connections.
// Belongs here: when a connection is reused, and when a request is sent again. Never here: the exchange itself
// (HTTPConnection.swift), backoff. The other side may close or forget a connection at any moment, and reuse must not
// fail a request that a new connection would have served.

import Calls
import NIOCore
import Synchronization

/// Sends requests from any number of threads, each over a connection of its own.
package final class HTTPConnectionPool: Sendable {
    // @unchecked Sendable: a connection belongs to the lock of `idle`, or to the one thread that removed it from there.
    private struct Entry: @unchecked Sendable {
        let connection: HTTPConnection
        let context: TLSContext?
        let openedAt: NIODeadline
        var usedAt: NIODeadline
        /// How long the last request took.
        var latency = TimeAmount.zero
    }

    /// Each new connection resolves the host name, so this bounds how long a change in DNS goes unnoticed.
    private static let ageMax = TimeAmount.seconds(60)
    private static let idleCountMax = 64
    /// A read is sent again if a reused connection is unresponsive for this long, plus twice its last latency.
    private static let responseWaitMin = TimeAmount.seconds(1)

    private let target: ClientTarget
    private let proxy: ClientTarget?
    private let contexts: ClientContextCache?
    /// The most recently used connection is last.
    private let idle = Mutex<[Entry]>([])

    package init(to target: ClientTarget, through proxy: ClientTarget?) {
        self.target = target
        self.proxy = proxy
        contexts = target.tls.map { ClientContextCache($0, speaking: HTTPConnection.protocolName) }
    }

    /// Whether a request may use a connection of this age that has been idle for this long.
    static func mayReuse(for request: HTTPClient.Request, age: TimeAmount, idle: TimeAmount) -> Bool
    {
        guard age < ageMax else { return false }
        switch request.method {
        case "GET": return idle < .seconds(30)
        case "PUT", "DELETE":
            // A conditional write would fail on the effect of its own first copy.
            let isConditional = request.headers.contains { $0.0.lowercased().hasPrefix("if-") }
            // A slow write looks like a dropped connection, so a write only takes one that has just worked.
            return !isConditional && idle < .seconds(2)
        default: return false
        }
    }

    /// Sends a request; if it fails on a reused connection, it is sent once more on a new one.
    ///
    /// - Parameter shouldContinue: called before each write and each read; returning false makes the request throw.
    package func send(
        _ request: HTTPClient.Request, shouldContinue: () -> Bool
    ) throws(ClientError) -> HTTPClient.Response {
        let context = try contexts?.current(at: .now())
        if let entry = take(for: request, verifiedBy: context) {
            let wait = request.method == "GET" ? Self.responseWaitMin + entry.latency * 2 : nil
            do throws(ClientError) {
                let response = try exchange(request, on: entry, wait: wait, shouldContinue)
                // Some servers send status 408 when they close an idle connection.
                if response.status != 408 { return response }
            } catch {
                // Connections that have been idle for longer have probably been lost too.
                idle.withLock { $0.removeAll { $0.usedAt <= entry.usedAt } }
                guard error.fault != .timedOut, shouldContinue() else { throw error }
            }
        }
        return try exchange(request, on: try open(context), wait: nil, shouldContinue)
    }

    /// Removes the newest usable connection, and closes the unusable ones that it finds first.
    private func take(for request: HTTPClient.Request, verifiedBy context: TLSContext?) -> Entry? {
        let now = NIODeadline.now()
        while let entry = idle.withLock({ $0.popLast() }) {
            if entry.context === context,
                Self.mayReuse(for: request, age: now - entry.openedAt, idle: now - entry.usedAt),
                !entry.connection.hasInput
            {
                return entry
            }
        }
        return nil
    }

    private func open(_ context: TLSContext?) throws(ClientError) -> Entry {
        do throws(ClientError) {
            let connection = try HTTPConnection(
                to: target, through: proxy, context: context, isPersistent: true)
            return Entry(connection: connection, context: context, openedAt: .now(), usedAt: .now())
        } catch {
            if let context, error.fault == .untrustedCertificate { contexts?.invalidate(context) }
            throw error
        }
    }

    private func exchange(
        _ request: HTTPClient.Request, on entry: Entry, wait: TimeAmount?,
        _ shouldContinue: () -> Bool
    ) throws(ClientError) -> HTTPClient.Response {
        let start = NIODeadline.now()
        let response = try entry.connection.exchange(request, firstByteWithin: wait, shouldContinue)
        // After a server's error, a new connection may reach a healthy server behind the same name.
        guard entry.connection.isReusable, response.status < 500, response.status != 408 else {
            return response
        }
        var used = entry
        used.usedAt = .now()
        used.latency = used.usedAt - start
        idle.withLock { [used] in if $0.count < Self.idleCountMax { $0.append(used) } }
        return response
    }
}
