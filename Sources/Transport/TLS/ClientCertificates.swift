// ClientCertificates.swift: the certificates with which others connect to a member, and the keys that it refuses.
// Belongs here: the open connections, the bounded table of recent ones, and what is worth reporting. Never here:
// findings, metrics, deciding which keys to refuse (CARecord+Clients.swift).
// Invariant: a trusted CA has signed every certificate here, so nobody else can put text into reports.

import COpenSSL
import Glibc
import Synchronization

/// What a managed CA has decided about keys that a trusted CA has signed.
package struct KeyPolicy: Equatable, Sendable {
    /// The `keyDigest` of each of its CAs; the connections of one that leaves this set are closed.
    let authorities: Set<String>
    /// The pin of each application by its name; their open connections outlast their CA.
    package var applications: [String: String] = [:]
    /// The pins that get no connection.
    let refused: Set<String>

    package init(authorities: [Certificate], refused: [String]) {
        self.authorities = Set(authorities.map(\.keyDigest))
        self.refused = Set(refused)
    }
}

/// The certificates that were presented on a member's client ports, or on its peer ports; thread-safe.
package final class ClientCertificates: Sendable {
    package struct Entry: Hashable, Sendable {
        package let name: String
        /// The client's IP address, because several hosts may share a name.
        package let host: String
        /// In seconds since 1970.
        let notBefore: Int64
        package let notAfter: Int64
        /// The `keyDigest` of the CA at the end of its chain.
        var issuer = ""
        /// Whether the last connection with it was refused because it had expired.
        package var isRefused = false
    }

    private struct Connection {
        let entry: Entry
        let pin: String
        let close: @Sendable () -> Void
    }

    private struct Recent {
        let entry: Entry
        let lastSeen: Int64
    }

    private struct State {
        var open: [UInt64: Connection] = [:]
        var count: UInt64 = 0
        /// How many of the open connections have each certificate.
        var inUse: [Entry: Int] = [:]
        /// Those near their end whose connection has ended, unless their name and host have since used a later one.
        var recent: [Recent] = []
        var policy: KeyPolicy?
        /// The CAs that have left the policy.
        var retired = Set<String>()
        /// The CAs in the file that the newest connection was verified with; empty for the system's.
        var trusted = Set<String>()

        func refuses(_ connection: Connection) -> Bool {
            guard let policy else { return false }
            return policy.refused.contains(connection.pin)
                || retired.contains(connection.entry.issuer)
                    && policy.applications[connection.entry.name] != connection.pin
        }
    }

    static let entriesMax = 256
    /// How long a certificate is reported after its last connection.
    private static let memorySeconds: Int64 = 3600

    private let state = Mutex(State())

    package init() {}

    // MARK: connections

    /// Records a connection whose handshake has succeeded.
    ///
    /// - Parameter pin: called only if there is a policy, because it is slow.
    /// - Returns: the number to pass to `closed`; nil if the key is refused.
    func opened(
        _ entry: Entry, pin: () -> String, trusting trusted: Set<String> = [],
        close: @escaping @Sendable () -> Void
    ) -> UInt64? {
        let hasPolicy = state.withLock { $0.policy != nil }
        let connection = Connection(entry: entry, pin: hasPolicy ? pin() : "", close: close)
        return state.withLock { state in
            state.trusted = trusted
            guard !state.refuses(connection) else { return nil }
            state.recent.removeAll { $0.entry.isReplaced(by: entry) }
            state.inUse[entry, default: 0] += 1
            state.count += 1
            state.open[state.count] = connection
            return state.count
        }
    }

    func closed(_ number: UInt64, at now: Int64 = Int64(time(nil))) {
        let entry: Entry? = state.withLock { state in
            guard let connection = state.open.removeValue(forKey: number) else { return nil }
            let entry = connection.entry
            let left = state.inUse[entry, default: 1] - 1
            state.inUse[entry] = left > 0 ? left : nil
            guard left == 0, !state.refuses(connection), entry.isDue(at: now) else { return nil }
            let hasSuccessor = state.inUse.keys.contains {
                $0.notAfter > entry.notAfter && entry.isReplaced(by: $0)
            }
            return hasSuccessor ? nil : entry
        }
        if let entry { remember(entry, at: now) }
    }

    /// Records the certificate of a connection that has ended or was refused; a full table keeps those that end first.
    func remember(_ entry: Entry, at now: Int64 = Int64(time(nil))) {
        state.withLock { state in
            state.recent.removeAll {
                $0.entry.isReplaced(by: entry) || now - $0.lastSeen >= Self.memorySeconds
            }
            state.recent.append(Recent(entry: entry, lastSeen: now))
            guard state.recent.count > Self.entriesMax else { return }
            let ends = state.recent.map(\.entry.notAfter)
            state.recent.remove(at: ends.indices.max { ends[$0] < ends[$1] } ?? 0)
        }
    }

    // MARK: refusals

    func refuses(_ pin: () -> String) -> Bool {
        let refused = state.withLock { $0.policy?.refused ?? [] }
        return !refused.isEmpty && refused.contains(pin())
    }

    /// Whether a managed CA has signed the certificate of this connection; true until the member has read its record.
    func isManaged(_ ssl: OpaquePointer) -> Bool {
        let issuer = Certificate(anchorOf: ssl)?.keyDigest ?? ""
        return state.withLock { $0.policy?.authorities.contains(issuer) ?? true }
    }

    /// Applies a policy to new and to open connections; the first one must be set before a port opens.
    ///
    /// - Returns: the certificates of the connections that it closes.
    @discardableResult
    package func enforce(_ policy: KeyPolicy) -> Set<Entry> {
        let ended: [Connection] = state.withLock { state in
            guard policy != state.policy else { return [] }
            state.retired.formUnion(state.policy?.authorities ?? [])
            state.retired.subtract(policy.authorities)
            state.policy = policy
            return state.open.values.filter(state.refuses)
        }
        for connection in ended { connection.close() }
        return Set(ended.map(\.entry))
    }

    // MARK: reports

    /// The certificates in use that have expired or are near their end, the oldest one of each name, soonest first.
    package func due(at now: Int64) -> [Entry] {
        let all = state.withLock { state in
            state.recent.filter { now - $0.lastSeen < Self.memorySeconds }.map(\.entry)
                + state.inUse.keys.filter { $0.isDue(at: now) }
        }
        var names = Set<String>()
        return all.sorted {
            ($0.notAfter, $0.isRefused ? 0 : 1) < ($1.notAfter, $1.isRefused ? 0 : 1)
        }
        .filter { names.insert($0.name).inserted }
    }

    /// The certificates of open connections whose CA is no longer trusted, so that they could not connect again.
    package var orphaned: [Entry] {
        let all = state.withLock { state in
            let open = state.open.values.filter { connection in
                let issuer = connection.entry.issuer
                return !state.refuses(connection)
                    && (state.retired.contains(issuer)
                        || !state.trusted.isEmpty && !state.trusted.contains(issuer))
            }
            return Set(open.map(\.entry))
        }
        return all.sorted { ($0.name, $0.host) < ($1.name, $1.host) }
    }
}

extension ClientCertificates.Entry {
    /// - Parameter address: HOST:PORT.
    init(_ certificate: Certificate, issuer: Certificate?, from address: String) {
        self.init(
            name: certificate.commonName,
            host: String(address.prefix(upTo: address.lastIndex(of: ":") ?? address.endIndex)),
            notBefore: certificate.notBefore, notAfter: certificate.notAfter,
            issuer: issuer?.keyDigest ?? "")
    }

    /// Its end is two weeks, or the last tenth of a shorter life, because tools renew such certificates late.
    fileprivate func isDue(at now: Int64) -> Bool {
        notAfter - now <= min(14 * 86_400, (notAfter - notBefore) / 10)
    }

    fileprivate func isReplaced(by other: Self) -> Bool {
        name == other.name && host == other.host && notAfter <= other.notAfter
    }
}
