// MigrationMessages.swift: the requests and responses that members exchange during an in-place migration from etcd.
// Belongs here: fields. Never here: handling the messages (MigrationVote.swift).
// The members elect one of them, which converts its etcd data into the image: the database that all of them start from.

internal import Etcd

/// A request from one migrating member to another.
package struct MigrationRequest: FieldMessage, Hashable {
    package enum Kind: Int32 {
        /// Asks whether the receiver would grant its vote; the response is not binding.
        case preVote = 0
        case vote = 1
        /// Asks the receiver to fetch and store the elected sender's image; `image` is nil while it is being built.
        ///
        /// Earlier releases use 2 for this kind and reject 4. That is intended: given an image built by this release,
        /// they would start their log at index 1, while the other members continue etcd's indexes (`LogStart`).
        case hold = 4
        /// Announces the image on which the migrated cluster runs.
        case complete = 3
    }

    package var clusterID: UInt64 = 0
    package var from: UInt64 = 0
    var kindNumber: Int32 = 0
    /// The ballot (the migration's equivalent of a Raft term) in which the sender campaigns or would campaign.
    var ballot: UInt64 = 0
    /// The ballot in which the sender accepted its image; 0 if it holds none.
    var imageBallot: UInt64 = 0
    var image: MigrationImage?
    /// A summary of the sender's etcd log: indexes, terms and sampled checksums.
    var outline = EtcdLogOutline()
    /// The voters in the etcd log from which the image was built; set in `hold` requests.
    var voters: [String] = []
    /// The sender's URLs, needed because the receiver's log may end before the entry that added the sender.
    package var peerURLs: [String] = []
    /// The log position from which the sender's image was built; nil without an image, and from earlier releases.
    var source: MigrationSource?

    static var empty: Self { Self() }

    /// The number that earlier releases send for `hold`.
    private static let earlierHold: Int32 = 2

    package var kind: Kind? { kindNumber == Self.earlierHold ? .hold : Kind(rawValue: kindNumber) }

    mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure) {
        try fields.field(1, &clusterID)
        try fields.field(2, &from)
        try fields.field(3, &kindNumber)
        try fields.field(4, &ballot)
        try fields.field(5, &imageBallot)
        try fields.field(6, &image)
        try fields.field(7, &outline)
        try fields.field(8, &voters)
        try fields.field(9, &peerURLs)
        try fields.field(10, &source)
    }
}

package struct MigrationResponse: FieldMessage, Hashable {
    package enum Rejection: Int32 {
        case none = 0
        /// The responder belongs to another cluster.
        case otherCluster = 1
        /// The two members have different committed entries at the same index, or stem from different restores.
        case diverged = 2
        /// No entry is in both logs.
        case disjoint = 3
        /// The responder has a newer log or image than the sender.
        case ahead = 4
        /// The responder is in a later ballot, prefers another candidate, or does not hold the image yet.
        case promised = 5
        /// The responder runs on an image that lacks entries which the sender knows to be committed.
        case ownPagesOutdated = 6
        /// The sender's image lacks entries that the responder knows to be committed.
        case senderPagesOutdated = 7
    }

    package var clusterID: UInt64 = 0
    package var from: UInt64 = 0
    var ballot: UInt64 = 0
    /// Whether the responder grants the pre-vote or vote, or holds the image in this ballot.
    var isGranted = false
    var rejectionNumber: Int32 = 0
    /// With `diverged`, the index at which the logs differ.
    package var index: UInt64 = 0
    /// The digest of the image on which the cluster runs; empty until the migration is complete.
    var finalDigest = ""
    /// The log position from which the final image was built; nil from earlier releases.
    var source: MigrationSource?

    static var empty: Self { Self() }

    package var rejection: Rejection { Rejection(rawValue: rejectionNumber) ?? .promised }

    mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure) {
        try fields.field(1, &clusterID)
        try fields.field(2, &from)
        try fields.field(3, &ballot)
        try fields.field(4, &isGranted)
        try fields.field(5, &rejectionNumber)
        try fields.field(6, &index)
        try fields.field(7, &finalDigest)
        try fields.field(8, &source)
    }
}

/// Requests a chunk of a member's image; the response is the raw bytes.
package struct MigrationChunkRequest: FieldMessage, Hashable {
    package var from: UInt64 = 0
    package var digest = ""
    package var offset: UInt64 = 0

    package static var empty: Self { Self() }

    /// The size of every chunk except the last: half of the frame limit.
    package static let chunkBytes = 512 << 10

    mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure) {
        try fields.field(1, &from)
        try fields.field(2, &digest)
        try fields.field(3, &offset)
    }
}
