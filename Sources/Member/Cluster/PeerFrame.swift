// PeerFrame.swift: the kinds of frames that members send each other.
// Belongs here: the frame numbers and their channels. Never here: the payloads.
// A channel is a connection for one purpose (`PeerChannel`). Numbers are never reused; 0 is Transport's ping.

package import Storage

package enum PeerFrame: UInt8 {
    /// A frame in the form that Transport sends.
    package typealias Content = (kind: UInt8, payload: [UInt8])

    /// The first protocol version that supports API v2, with its users, and a desired cluster size.
    package static let forwardTakesV2: UInt16 = 5

    /// The first protocol version in which the forward channel accepts `compressedRequests`.
    package static let forwardTakesCompressed: UInt16 = 7

    /// The first protocol version in which the log channel accepts `reportRequest`.
    package static let logTakesReports: UInt16 = 8

    /// The first protocol version in which a leader refuses requests that were forwarded in another term.
    package static let forwardChecksTerm: UInt16 = 9
    /// The first protocol version in which the forward channel accepts `beacon`.
    package static let forwardTakesBeacons: UInt16 = 10
    /// The first protocol version whose members can encrypt backups.
    static let encryptsBackups: UInt16 = 10
    /// The first protocol version whose members have `ClusterVersion.listsKeys`.
    static let listsKeys: UInt16 = 11

    /// The newest store format that a member with this protocol version can read.
    package static func newestFormat(ofVersion version: UInt16) -> StoreFormat {
        version >= 7 ? .encodedValues : .plain
    }

    /// Log channel: a Raft message; also on the forward channel, for a heartbeat that must not queue behind entries.
    case raft = 1
    /// Forward channel: requests for the leader to execute.
    case requests = 2
    /// Forward channel: the responses to forwarded requests.
    case responses = 3
    /// Snapshot channel, to the snapshot's source: the state that the requesting member already has.
    case snapshotBaseline = 4
    /// Snapshot channel, from the source: a description of the snapshot's state, then its pages, then the end marker.
    case snapshotState = 5
    case snapshotPages = 6
    case snapshotEnd = 7
    /// Bootstrap channel: a starting member's query about the cluster, and the response.
    case bootstrapRequest = 8
    case bootstrapResponse = 9
    /// Bootstrap channel: a member that lost its data asks for a new identity.
    case replaceRequest = 10
    /// Forward channel: a leading part of a `responses` payload that is too large for one frame.
    case responsesPart = 11
    /// Log channel: a probe and its response, which measure latency and clock offset (PeerProbe.swift).
    case echo = 12
    case echoResponse = 13
    /// Snapshot channel, to the source: requests individual pages to repair corruption.
    case pagesRequest = 14
    /// Snapshot channel, from the source: those requested pages that it has, then the end marker for this request.
    case pageCopies = 15
    case pageCopiesEnd = 16
    /// Bootstrap channel: a request in the election of the member whose etcd data is migrated, and a request for a
    /// chunk of the winner's data; both get a `bootstrapResponse`.
    case migrationRequest = 17
    case migrationChunk = 18
    /// Bootstrap channel: a discovery probe, which gets a `bootstrapResponse` frame with a `ParticipantResponse`.
    ///
    /// The next three requests also get a `bootstrapResponse` frame.
    case participantRequest = 19
    /// Bootstrap channel: asks a waiting member to bootstrap a cluster (`AuthenticatedRequest` of `BootstrapProposal`).
    case bootstrapProposal = 20
    /// Bootstrap channel: a member without data asks to join (`AuthenticatedRequest` of `MemberReplaceRequest`).
    case joinRequest = 21
    /// Bootstrap channel: sets the desired cluster size (`AuthenticatedRequest` of `DeclareMembersRequest`).
    case declareRequest = 22
    /// Forward channel: the payload of `requests` as a `CompressedBlock`.
    case compressedRequests = 23
    /// Log channel: requests a `MemberReport`, which is returned in a `report` frame.
    case reportRequest = 24
    case report = 25
    /// Forward channel, where it does not queue behind entries: a `HealthBeacon`.
    case beacon = 26
    /// Bootstrap channel: an admitted host asks for the keys of a managed CA, and gets them in a `bootstrapResponse`.
    case caKeysRequest = 27
    /// Bootstrap channel: an admitted host asks for the `BackupSecrets`, and gets them in a `bootstrapResponse`.
    case backupSecretsRequest = 28
}
