// ClientCertificates.swift: the certificates with which others connect to a member.
// Belongs here: the open connections, the bounded tables of recent ones, and what is worth reporting. Never here:
// findings, metrics, deciding which keys to refuse (KeyPolicy.swift).
// Invariant: a trusted CA has signed every certificate here, so nobody else can put text into reports.

import COpenSSL
package import Calls
import Glibc
import Synchronization

/// The certificates that were presented on a member's client ports, or on its peer ports; thread-safe.
package final class ClientCertificates: Sendable {
    package struct Entry: Hashable, Sendable {
        package let name: String
        /// The client's IP address, because several hosts may share a name.
        package let host: String
        /// In seconds since 1970.
        let notBefore: Int64
        package let notAfter: Int64
        /// The `keyDigest` and the common name of the CA at the end of its chain.
        package var issuer = ""
        package var issuerName = ""
        /// Whether the last connection with it was refused because it had expired.
        package var isRefused = false
    }

    /// A key that is connected from a host, or recently was.
    package struct Visitor: Sendable {
        package let entry: Entry
        package let pin: String
        package let isConnected: Bool
        /// See `KeyPolicy.isUnknown`.
        package let isUnknown: Bool
    }

    /// What the policy has made of a new connection.
    struct Admission {
        /// The number to pass to `closed`.
        let number: UInt64
        /// See `PresentedKey.issuer`.
        let issuer: String
        /// Nil without a policy.
        let rights: ConnectionRights?
        /// Whether the key may use the peer port, whose handshake tells a host why it is refused.
        let isPeer: Bool
    }

    private struct Connection {
        let entry: Entry
        let key: PresentedKey
        let rights: ConnectionRights?
        /// Gets the delay in milliseconds.
        let close: @Sendable (Int64) -> Void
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
        /// The last certificate of each name and host whose connection has ended, oldest first.
        var departed: [(entry: Entry, key: PresentedKey, time: Int64)] = []
        var isForPeers = false
        var policy: KeyPolicy?
        /// The CAs that have left the policy.
        var retired = Set<String>()
        /// The CAs in the file that the newest connection was verified with; empty for the system's.
        var trusted = Set<String>()

        func refuses(_ key: PresentedKey) -> Bool {
            guard let policy else { return false }
            if retired.contains(key.issuer) {
                return !policy.applications.contains(key.pin) || policy.lockedOut.contains(key.pin)
            }
            return isForPeers ? !policy.admitsPeer(key) : policy.rights(of: key) == nil
        }
    }

    static let entriesMax = 256
    /// How long a certificate near its end is reported after its last connection.
    private static let memorySeconds: Int64 = 3600
    /// How long any other certificate is; that covers a daily job.
    private static let departureSeconds: Int64 = 26 * 3600
    /// A host may be the one that has asked for its own removal, and still waits for the response.
    private static let removalGraceMilliseconds: Int64 = 1000

    private let state: Mutex<State>

    package init(isForPeers: Bool = false) { state = Mutex(State(isForPeers: isForPeers)) }

    // MARK: connections

    /// What the policy needs to know of a verified chain; without a policy only what is quick to read.
    ///
    /// - Parameter pin: that of the first certificate, if it is known already, because it is slow to compute.
    func key(of chain: [Certificate], pin: String? = nil) -> PresentedKey {
        let (policy, isForPeers) = state.withLock { ($0.policy, $0.isForPeers) }
        var key = PresentedKey(
            pin: policy == nil ? "" : pin ?? chain[0].pin, name: chain[0].commonName,
            issuer: chain[chain.count - 1].keyDigest)
        guard let policy else { return key }
        if policy.guests.contains(key.issuer) { key.serials = chain.map(\.serial) }
        if isForPeers, !policy.hosts.contains(key.pin) {
            key.endorsements = SignedEndorsements(text: chain[0].comment).verified
        }
        return key
    }

    /// Records a connection whose handshake has succeeded; returns nil if its key is refused at once.
    func opened(
        _ entry: Entry, key: PresentedKey, trusting trusted: Set<String> = [],
        close: @escaping @Sendable (_ milliseconds: Int64) -> Void
    ) -> Admission? {
        state.withLock { state in
            state.trusted = trusted
            let isRefused = state.refuses(key)
            guard !isRefused || state.isForPeers && !state.retired.contains(key.issuer) else {
                return nil
            }
            // A retired CA is still in the files for a moment, and its certificates would pass for those of another.
            let isRetired = state.retired.contains(key.issuer)
            let rights = state.policy?.rights(of: key).map { isRetired ? .application : $0 }
            let connection = Connection(
                entry: entry, key: key, rights: rights.map(ConnectionRights.init), close: close)
            state.recent.removeAll { $0.entry.isReplaced(by: entry) }
            state.departed.removeAll { $0.entry.isSucceeded(by: entry) }
            state.inUse[entry, default: 0] += 1
            state.count += 1
            state.open[state.count] = connection
            return Admission(
                number: state.count, issuer: key.issuer, rights: connection.rights,
                isPeer: !isRefused)
        }
    }

    func closed(_ number: UInt64, at now: Int64 = Int64(time(nil))) {
        let entry: Entry? = state.withLock { state in
            guard let connection = state.open.removeValue(forKey: number) else { return nil }
            let entry = connection.entry
            let left = state.inUse[entry, default: 1] - 1
            state.inUse[entry] = left > 0 ? left : nil
            guard left == 0, !state.refuses(connection.key) else { return nil }
            state.departed.removeAll { $0.entry.isSucceeded(by: entry) }
            if state.departed.count == Self.entriesMax { state.departed.removeFirst() }
            state.departed.append((entry, connection.key, now))
            guard entry.isDue(at: now) else { return nil }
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

    /// Whether a handshake with this key must end with an alert; a peer is told the reason after it.
    func refuses(_ key: PresentedKey) -> Bool {
        state.withLock { !$0.isForPeers && $0.refuses(key) }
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
            state.retired.formUnion(
                (state.policy?.authorities ?? []).union(state.policy?.guests ?? []))
            state.retired.subtract(policy.authorities.union(policy.guests))
            state.policy = policy
            for connection in state.open.values where !state.retired.contains(connection.key.issuer)
            {
                guard let rights = policy.rights(of: connection.key) else { continue }
                connection.rights?.current = rights
            }
            return state.open.values.filter { connection in
                let key = connection.key
                let isKept = state.isForPeers && policy.replaced.contains(key.pin)
                return state.refuses(key) && (!isKept || state.retired.contains(key.issuer))
            }
        }
        for connection in ended {
            let isOfHost = policy.removed.contains(connection.key.pin)
            connection.close(isOfHost ? Self.removalGraceMilliseconds : 0)
        }
        return Set(ended.map(\.entry))
    }

    // MARK: reports

    /// Who is connected, or has been since a day or since the start, and would still be admitted.
    package func visitors(at now: Int64) -> [Visitor] {
        state.withLock { state in
            let open = state.open.values.map { (entry: $0.entry, key: $0.key, isConnected: true) }
            let departed = state.departed.filter { now - $0.time < Self.departureSeconds }
                .map { (entry: $0.entry, key: $0.key, isConnected: false) }
            var seen = Set<[String]>()
            return (open + departed).filter { entry, key, _ in
                !state.refuses(key)
                    && seen.insert([entry.name, entry.host, key.issuer, key.pin]).inserted
            }.map { entry, key, isConnected in
                Visitor(
                    entry: entry, pin: key.pin, isConnected: isConnected,
                    isUnknown: state.policy?.isUnknown(key) ?? false)
            }
        }
    }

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
                return !state.refuses(connection.key)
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
            issuer: issuer?.keyDigest ?? "", issuerName: issuer?.commonName ?? "")
    }

    /// Its end is two weeks, or the last tenth of a shorter life, because tools renew such certificates late.
    fileprivate func isDue(at now: Int64) -> Bool {
        notAfter - now <= min(14 * 86_400, (notAfter - notBefore) / 10)
    }

    /// Whether the same client has come back; the administrator's commands share their name with other CAs' clients.
    fileprivate func isSucceeded(by other: Self) -> Bool {
        name == other.name && host == other.host
            && (name != KeyPolicy.administrator || issuer == other.issuer)
    }

    fileprivate func isReplaced(by other: Self) -> Bool {
        name == other.name && host == other.host && notAfter <= other.notAfter
    }
}
