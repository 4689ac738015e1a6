// ClusterLimits.swift: limits on the cluster size and on a member's name and URLs.
// Belongs here: the limits and the calculations behind them. Never here: user settings (Settings).

package enum ClusterLimits {
    /// The maximum number of members of all roles; Raft allows twice as many, so that a joint configuration fits.
    package static let membersMax = 32
    /// The maximum number of peer URLs, and of client URLs, per member.
    package static let urlsPerMemberMax = 16
    /// The maximum length of a URL, well above the longest host name (253 bytes).
    ///
    /// A full member list (32 members with 32 URLs each) takes 525 KiB and fits in a bootstrap frame of 1 MiB.
    package static let urlBytesMax = 512
    package static let nameBytesMax = 256

    package static func allow(urls: [String]) -> Bool {
        urls.count <= urlsPerMemberMax && urls.allSatisfy { $0.utf8.count <= urlBytesMax }
    }
}
