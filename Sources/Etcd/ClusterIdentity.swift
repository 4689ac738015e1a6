// ClusterIdentity.swift: derives member and cluster IDs at the first start.
// Belongs here: the formulas. Never here: validating their inputs (Settings), IDs loaded from disk.
// Source: Rules.md G17: member ID = SHA-1(sorted peer URLs + token), cluster ID = SHA-1(member IDs), first 8 bytes.

internal import COpenSSL

package enum ClusterIdentity {
    /// Returns the ID of a member listed in `--initial-cluster`.
    package static func memberID(peerURLs: [EndpointURL], token: String) -> UInt64 {
        let urls = peerURLs.map(\.description).sorted { $0.utf8.lexicographicallyPrecedes($1.utf8) }
        return firstEightBytes(Array((urls.joined() + token).utf8))
    }

    /// Returns the ID of a member added to a running cluster.
    ///
    /// - Parameter nonce: a random value in place of etcd's timestamp, so that the same URLs never reuse an ID (G18).
    package static func addedMemberID(peerURLs: [String], nonce: UInt64) -> UInt64 {
        let urls = peerURLs.sorted { $0.utf8.lexicographicallyPrecedes($1.utf8) }
        return firstEightBytes(Array((urls.joined() + "\(nonce)").utf8))
    }

    /// Returns the ID of the cluster that the given initial members bootstrap.
    ///
    /// - Parameter content: values that identify the initial data; empty for an empty store, which matches etcd's ID.
    package static func clusterID(memberIDs: [UInt64], content: [UInt64] = []) -> UInt64 {
        let numbers = memberIDs.sorted() + content
        let bytes = numbers.flatMap { number in
            stride(from: 56, through: 0, by: -8).map {
                UInt8(truncatingIfNeeded: number >> UInt64($0))
            }
        }
        return firstEightBytes(bytes)
    }

    private static func firstEightBytes(_ message: [UInt8]) -> UInt64 {
        var digest = [UInt8](repeating: 0, count: 20)
        let code = EVP_Digest(message, message.count, &digest, nil, EVP_sha1(), nil)
        precondition(code == 1, "OpenSSL has no SHA-1")
        return digest.prefix(8).reduce(0) { $0 << 8 | UInt64($1) }
    }
}

extension UInt64 {
    /// The ID in hexadecimal, as etcd's tools print it (G19).
    package var idText: String { String(self, radix: 16) }
}
