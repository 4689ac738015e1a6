// PeerFrame.swift: the kinds of frames that members send each other.
// Belongs here: the numbers, and which channel each belongs to. Never here: their content.
// Numbers are never used again for something else; Transport keeps 0 for its own pings.

package import Storage

/// What a frame between members holds.
package enum PeerFrame: UInt8 {
    /// A frame as Transport takes it.
    package typealias Content = (kind: UInt8, payload: [UInt8])

    /// The version of the protocol from which channel forward takes `raft` as well.
    package static let forwardTakesHeartbeats: UInt16 = 2

    /// The version of the protocol from which channel snapshot takes `pagesRequest`.
    package static let snapshotTakesPages: UInt16 = 3

    /// The version of the protocol from which members know API v2.
    package static let forwardTakesV2: UInt16 = 4

    /// The version of the protocol from which members know users of API v2.
    package static let forwardTakesV2Users: UInt16 = 5

    /// The version of the protocol from which channel forward takes `compressedRequests`.
    package static let forwardTakesCompressed: UInt16 = 7

    /// The version of the protocol from which channel log takes `reportRequest`.
    package static let logTakesReports: UInt16 = 8

    /// The version of the protocol from which a leader refuses requests that were forwarded in another term.
    package static let forwardChecksTerm: UInt16 = 9

    /// The newest format that a member with a version of the protocol can read.
    package static func newestFormat(ofVersion version: UInt16) -> StoreFormat {
        version >= 7 ? .encodedValues : .plain
    }

    /// Channel log: one message of the consensus core; channel forward: a heartbeat that is not to wait behind entries.
    case raft = 1
    /// Channel forward: requests for the leader to carry out.
    case requests = 2
    /// Channel forward: what became of them.
    case responses = 3
    /// Channel snapshot, to the source: what the asking member has.
    case snapshotBaseline = 4
    /// Channel snapshot, from the source: the state that follows, then its pages, then the end.
    case snapshotState = 5
    case snapshotPages = 6
    case snapshotEnd = 7
    /// Channel bootstrap: a member that is about to join asks, and is answered.
    case bootstrapRequest = 8
    case bootstrapResponse = 9
    /// Channel bootstrap: a member that lost its data asks for a fresh identity.
    case replaceRequest = 10
    /// Channel forward: the beginning of an `responses` frame that is too large for one.
    case responsesPart = 11
    /// Channel log: what comes back as `echoResponse`, which measures the way and compares clocks (PeerProbe.swift).
    case echo = 12
    case echoResponse = 13
    /// Channel snapshot, to the source: single pages that the asking member has lost.
    case pagesRequest = 14
    /// Channel snapshot, from the source: what it has of them, then the end; another question may follow.
    case pageCopies = 15
    case pageCopiesEnd = 16
    /// Channel bootstrap: members that come from etcd agree on whose data they go on with, and fetch it in parts; each
    /// is answered by a `bootstrapResponse`.
    case migrationRequest = 17
    case migrationChunk = 18
    /// Channel bootstrap: who is there; answered, as the next three are, by a `bootstrapResponse` (ParticipantResponse).
    case participantRequest = 19
    /// Channel bootstrap: asks a waiting member to bootstrap a cluster (`AuthenticatedRequest` of `BootstrapProposal`).
    case bootstrapProposal = 20
    /// Channel bootstrap: a member without data wants to join (`AuthenticatedRequest` of `MemberReplaceRequest`).
    case joinRequest = 21
    /// Channel bootstrap: how many members there are to be (`AuthenticatedRequest` of `DeclareMembersRequest`).
    case declareRequest = 22
    /// Channel forward: the payload of `requests` as a `CompressedBlock`.
    case compressedRequests = 23
    /// Channel log: asks for a `MemberReport`, which comes back as `report`.
    case reportRequest = 24
    case report = 25
}
