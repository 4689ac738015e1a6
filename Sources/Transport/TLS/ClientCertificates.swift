// ClientCertificates.swift: the certificates with which clients connect, so that their expiry does not go unnoticed.
// Belongs here: the bounded table, and when an entry is worth reporting. Never here: findings, metrics.
// Invariant: a trusted CA has signed every certificate in the table, so nobody else can put text into reports.

import COpenSSL
import Glibc
import Synchronization

/// The certificates that a member's clients have presented; thread-safe.
package final class ClientCertificates: Sendable {
    package struct Entry: Sendable {
        package let name: String
        /// The client's IP address, because several hosts may share a name.
        let host: String
        /// In seconds since 1970.
        let notBefore: Int64
        package let notAfter: Int64
        /// Whether the last connection with it was refused because it had expired.
        package fileprivate(set) var isRefused = false
        fileprivate var connections = 0
        fileprivate var lastSeen: Int64 = 0
        /// Whether the last connection with this name and host had a certificate that lasts longer.
        fileprivate var isReplaced = false

        init(name: String, host: String, notBefore: Int64, notAfter: Int64) {
            self.name = name
            self.host = host
            self.notBefore = notBefore
            self.notAfter = notAfter
        }

        /// - Parameter address: HOST:PORT.
        init(_ certificate: OpaquePointer, from address: String) {
            X509_up_ref(certificate)
            let own = Certificate(owning: certificate)
            let host = String(address.prefix(upTo: address.lastIndex(of: ":") ?? address.endIndex))
            self.init(
                name: own.commonName, host: host, notBefore: own.notBefore, notAfter: own.notAfter)
        }

        fileprivate func isSame(_ other: Entry) -> Bool {
            name == other.name && host == other.host && notAfter == other.notAfter
        }

        fileprivate func isInUse(at now: Int64) -> Bool {
            !isReplaced && (connections > 0 || now - lastSeen < memorySeconds)
        }
    }

    static let entriesMax = 256
    /// How long a certificate is reported after its last connection.
    private static let memorySeconds: Int64 = 3600
    private static let noticeSeconds: Int64 = 14 * 86_400

    private let entries = Mutex<[Entry]>([])

    package init() {}

    /// Records a handshake; one that succeeded must be followed by `closed`.
    func note(_ seen: Entry, isRefused: Bool, at now: Int64 = Int64(time(nil))) {
        entries.withLock { entries in
            if !entries.contains(where: seen.isSame) { entries.append(seen) }
            for index in entries.indices
            where entries[index].name == seen.name && entries[index].host == seen.host {
                if entries[index].notAfter < seen.notAfter { entries[index].isReplaced = true }
                guard entries[index].isSame(seen) else { continue }
                entries[index].isRefused = isRefused
                entries[index].isReplaced = false
                entries[index].lastSeen = now
                if !isRefused { entries[index].connections += 1 }
            }
            guard entries.count > Self.entriesMax else { return }
            let unused = entries.firstIndex { !$0.isInUse(at: now) }
            let latest = entries.indices.max { entries[$0].notAfter < entries[$1].notAfter }
            entries.remove(at: unused ?? latest ?? 0)
        }
    }

    func closed(_ seen: Entry, at now: Int64 = Int64(time(nil))) {
        entries.withLock { entries in
            guard let index = entries.firstIndex(where: seen.isSame) else { return }
            entries[index].connections = max(0, entries[index].connections - 1)
            entries[index].lastSeen = now
        }
    }

    /// The certificates in use that have expired or are near their end, the oldest one of each name, soonest first.
    ///
    /// The end is two weeks, or the last tenth of a shorter life, because tools renew such certificates late.
    package func due(at now: Int64) -> [Entry] {
        let all = entries.withLock { $0 }.filter {
            let notice = min(Self.noticeSeconds, ($0.notAfter - $0.notBefore) / 10)
            return $0.isInUse(at: now) && $0.notAfter - now <= notice
        }
        var names = Set<String>()
        return all.sorted { $0.notAfter < $1.notAfter }.filter { names.insert($0.name).inserted }
    }
}
