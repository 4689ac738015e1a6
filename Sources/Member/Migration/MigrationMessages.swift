// MigrationMessages.swift: the requests and responses that members exchange during an in-place migration from etcd.
// Belongs here: fields. Never here: handling the messages (MigrationVote.swift).

internal import Etcd

/// A request from one migrating member to another.
package struct MigrationRequest: FieldMessage, Hashable {
    /// The kinds of questions.
    package enum Kind: Int32 {
        /// Would you vote for me? Nothing is promised by the answer.
        case preVote = 0
        /// Vote for me.
        case vote = 1
        /// I was elected: hold the pages that I name; none while they are being made.
        ///
        /// Earlier releases send 2 and reject this number. They must not hold pages made by this release: they would
        /// start their log at index 1, while the other members continue etcd's log (`LogStart`).
        case hold = 4
        /// The cluster runs on the pages that I name.
        case complete = 3
    }

    package var clusterID: UInt64 = 0
    /// Who asks.
    package var from: UInt64 = 0
    var kindNumber: Int32 = 0
    /// The ballot that the asker stands in, or would.
    var ballot: UInt64 = 0
    /// The ballot in which the asker took the pages it holds; 0 without any.
    var imageBallot: UInt64 = 0
    var image: MigrationImage?
    /// The asker's log, with canvass and vote.
    var outline = EtcdLogOutline()
    /// Who votes from these pages on, with hold.
    var voters: [String] = []
    /// Where the asker is reached: the other one's log may end before the asker was added.
    package var peerURLs: [String] = []
    /// What the asker's pages were made of; nil without any, and from earlier releases.
    var source: MigrationSource?

    static var empty: Self { Self() }

    /// What earlier releases send for `hold`.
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

/// The response to a `MigrationRequest`.
package struct MigrationResponse: FieldMessage, Hashable {
    /// Why a member does not do what it was asked.
    package enum Rejection: Int32 {
        case none = 0
        /// It is of another cluster.
        case otherCluster = 1
        /// It knows another entry to be committed than the asker does.
        case diverged = 2
        /// No entry is in both logs.
        case disjoint = 3
        /// It has more than the asker.
        case ahead = 4
        /// It has promised something else, or waits for somebody else.
        case promised = 5
        /// It runs on pages that lack entries which the asker knows to be committed.
        case ownPagesOutdated = 6
        /// It knows entries to be committed that the asker's pages lack.
        case senderPagesOutdated = 7
    }

    package var clusterID: UInt64 = 0
    /// Who answers.
    package var from: UInt64 = 0
    var ballot: UInt64 = 0
    /// It would vote, or has voted, or holds the pages in that ballot.
    var isGranted = false
    var rejectionNumber: Int32 = 0
    /// With a log that has diverged, the entry.
    package var index: UInt64 = 0
    /// The pages that the cluster runs on, if it does.
    var finalDigest = ""
    /// What they were made of; nil from earlier releases.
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

/// Requests a chunk of the pages that a member holds; the response is the raw bytes.
package struct MigrationChunkRequest: FieldMessage, Hashable {
    /// Who asks.
    package var from: UInt64 = 0
    package var digest = ""
    package var offset: UInt64 = 0

    package static var empty: Self { Self() }

    /// The bytes of an answer, but for the last one: half of what a frame takes.
    package static let chunkBytes = 512 << 10

    mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure) {
        try fields.field(1, &from)
        try fields.field(2, &digest)
        try fields.field(3, &offset)
    }
}
