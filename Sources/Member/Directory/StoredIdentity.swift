// StoredIdentity.swift: the identity of a data directory's member, available before there is a database.
// Belongs here: the text format of the file `identity`. Never here: reading and writing the file (DataDirectory.swift).
//
//   martlet 1
//   member 8e9e05c52164694d
//   cluster cdf818194e3a8c32
//   founder 8e9e05c52164694d http://10.0.0.1:2380 m1      one line per initial member of a new cluster,
//   peer 91bc3c398fb3c146 http://10.0.0.2:2380 m2         or per member in the list received when joining

internal import Etcd
package import Storage

/// A member's IDs, and the members that it knew at its first start.
package struct StoredIdentity: Equatable, Sendable {
    package let identity: Identity
    /// The members that bootstrapped the cluster; empty on a member that joined later.
    package var initialMembers: [MemberRow] = []
    /// The member list received when joining; these peers are admitted until the database lists the members.
    package var peers: [MemberRow] = []

    /// Stops releases that would write plain backups.
    package var encryptsBackups = false
    /// Stops releases that would admit any key of a managed CA.
    package var listsKeys = false
    /// Stops releases that would serve the clients which this member of a standby refuses.
    package var refusesClients = false

    /// The line of each mark, which is part of the file format: every release compares the whole text.
    private static var marks: [(path: WritableKeyPath<Self, Bool>, line: String)] {
        [
            (\.encryptsBackups, "backups are encrypted, so releases before 0.11.0"),
            (\.listsKeys, "keys are admitted by list, so releases before 0.13.0"),
            (\.refusesClients, "this standby is closed, so releases before 0.13.0"),
        ].map { ($0, "\($1) must not run this member: see Upgrade.md") }
    }

    /// The file size limit; the largest member list that `ClusterLimits` allows takes 265 KiB.
    static let bytesMax: UInt64 = 1 << 20

    package init(_ identity: Identity, initialMembers: [MemberRow] = [], peers: [MemberRow] = []) {
        self.identity = identity
        self.initialMembers = initialMembers
        self.peers = peers
    }

    /// Takes the marks of the member whose data this one continues.
    package mutating func keepMarks(of former: StoredIdentity) {
        for mark in Self.marks { self[keyPath: mark.path] = former[keyPath: mark.path] }
    }

    /// Parses the file's text; nil if it is malformed.
    init?(text: String) {
        let lines = text.split(separator: "\n")
        guard lines.count >= 3, lines[0] == "martlet 1", lines[1].hasPrefix("member "),
            lines[2].hasPrefix("cluster "),
            let member = UInt64(lines[1].dropFirst("member ".count), radix: 16),
            let cluster = UInt64(lines[2].dropFirst("cluster ".count), radix: 16)
        else { return nil }
        identity = Identity(clusterID: cluster, memberID: member)
        let marks = Self.marks
        for line in lines.dropFirst(3) {
            if let mark = marks.first(where: { $0.line == line }) {
                self[keyPath: mark.path] = true
                continue
            }
            guard let (word, row) = Self.member(line) else { return nil }
            switch word {
            case "founder": initialMembers.append(row)
            case "peer": peers.append(row)
            default: return nil
            }
        }
    }

    private static func member(_ line: Substring) -> (word: Substring, MemberRow)? {
        // The name comes last: it may have spaces, or be empty.
        let parts = line.split(separator: " ", maxSplits: 3, omittingEmptySubsequences: false)
        guard parts.count == 4, let id = UInt64(parts[1], radix: 16) else { return nil }
        let urls = parts[2].split(separator: ",").map(String.init)
        return (
            parts[0],
            MemberRow(
                id: id, name: String(parts[3]), peerURLs: urls, clientURLs: [], role: .voter)
        )
    }

    var text: String {
        let lines =
            [
                "martlet 1", "member \(identity.member.idText)",
                "cluster \(identity.clusterID.idText)",
            ] + initialMembers.map { Self.line("founder", $0) }
            + peers.map { Self.line("peer", $0) }
            + Self.marks.filter { self[keyPath: $0.path] }.map(\.line)
        return lines.map { $0 + "\n" }.joined()
    }

    private static func line(_ word: String, _ row: MemberRow) -> String {
        "\(word) \(row.id.idText) \(row.peerURLs.joined(separator: ",")) "
            + row.name.filter { !$0.isNewline }
    }
}
