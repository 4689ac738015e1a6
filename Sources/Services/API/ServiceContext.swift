// ServiceContext.swift: the state and settings that all services of one event loop share.
// Belongs here: shared dependencies. Never here: waiting calls (ReplicaClient.swift), handlers (the services).

package import Calls
package import Etcd
package import Member
package import Query
internal import Raft
package import Storage

package final class ServiceContext {
    package let identity: Identity
    package let limits: RouterLimits
    package let status: SharedStatus
    let store: LoopStore
    package let environment: any LoopEnvironment
    let loop: Int32
    let pages: PageStore
    let queries: QuerySlots
    let memory: MemoryAccount
    /// Reads that wait for memory for their responses.
    let memoryQueue: MemoryQueue
    /// Builds an encoded `ClusterReport` and calls back with it in a later turn; nil if reports are unsupported.
    package var reporter: ((ReportRequest, Credentials, @escaping ([UInt8]) -> Void) -> Void)?
    /// Builds an encoded `MemberBundle`; nil if bundles are unsupported.
    package var bundle: (() -> [UInt8])?
    /// Nil unless this member manages a CA.
    package var signer: (any CASigner)?
    /// Nil if cluster settings are unsupported.
    package var configPreparer: (any ConfigPreparer)?
    /// Used only while the member has a source.
    package var relay: RelaySender?
    /// The cluster ID as text, which every API v2 response carries.
    package private(set) lazy var clusterIDText = identity.clusterID.idText

    package init(
        identity: Identity, limits: RouterLimits, status: SharedStatus, store: LoopStore,
        environment: any LoopEnvironment, loop: Int32, pages: PageStore,
        queries: QuerySlots = QuerySlots(), memory: MemoryAccount = MemoryAccount()
    ) {
        self.memory = memory
        memoryQueue = MemoryQueue(
            memory: memory, environment: environment,
            timeoutMilliseconds: limits.requestTimeoutMilliseconds)
        self.identity = identity
        self.limits = limits
        self.status = status
        self.store = store
        self.environment = environment
        self.loop = loop
        self.pages = pages
        self.queries = queries
    }

    /// The store's quota, from the cluster settings or else the flag; nil for none.
    var quotaBytes: Int64? { status.settings.quotaBytes(or: limits.quotaBytes) }

    /// A response header for a revision (Rules.md G4).
    func header(revision: Int64) -> ResponseHeader {
        ResponseHeader(
            clusterID: identity.clusterID, memberID: identity.member.rawValue, revision: revision,
            raftTerm: status.raft.term.rawValue)
    }

    /// A response header for the newest revision published on this member.
    var newestHeader: ResponseHeader { header(revision: max(1, status.published.revision)) }

    /// Runs `body` in a read transaction; a storage error is reported to the member and also fails the call.
    package func reading<Result>(
        _ body: (KeyReader, StoreView) throws(StorageError) -> Result
    ) throws(CallFailure) -> Result {
        do throws(StorageError) {
            return try store.read(body)
        } catch {
            store.report(error)
            throw CallFailure(error)
        }
    }
}

/// The settings of `RequestRouter` and the services.
package struct RouterLimits: Sendable {
    /// `--max-request-bytes`.
    package var requestBytesMax: Int
    /// `--max-txn-ops`.
    package var operationsMax: Int
    /// How long a request may wait for the replica (Rules.md G8), in milliseconds.
    package var requestTimeoutMilliseconds: UInt64
    /// `--election-timeout`.
    package var electionTimeoutMilliseconds: UInt64
    /// `--quota-backend-bytes`, as Status reports it.
    package var quotaBytes: Int64?
    package var auth: AuthSettings
    /// The bytes of old page versions that a slow snapshot or long read may keep in memory before it is canceled.
    var snapshotOverlayBytesMax: Int
    /// The memory that large responses may hold while they are sent in parts; above it, other large reads must wait.
    ///
    /// The default suffices for one list (range read) of ten million keys, or ten lists of a million.
    var partsHeldBytesMax = 80 << 20
    /// The memory for keeping parts of large responses encoded, so that their rows need not be read a second time.
    ///
    /// The default suffices for four lists of 10,000 keys of 1 kB.
    var partsEncodedBytesMax = 40 << 20
    /// The memory that one list may use to sort its rows.
    var listBytesMax = Int.max
    /// The maximum size of a response that cannot be sent in parts.
    var responseBytesMax = RangeLimits.unsplitResponseBytesMax
    /// The maximum number of pending keepalives, shared by all connections of the member.
    var keepAlivesMax = MemoryBudget().keepAlivesMax
    /// The memory charged for one snapshot download.
    var snapshotBytes = 0
    /// `--martlet-snapshot-format`.
    package var snapshotFormat: SnapshotFormat
    /// Whether members join and leave by themselves; a desired cluster size has no effect otherwise.
    package var hasAutomaticMembership = false
    package var clientFilter = ClientFilter()
    /// Reported by Status and /version.
    package var version: String

    package init(
        requestBytesMax: Int = 1_572_864, operationsMax: Int = 128,
        requestTimeoutMilliseconds: UInt64 = 7000, electionTimeoutMilliseconds: UInt64 = 1000,
        quotaBytes: Int64? = nil, auth: AuthSettings = AuthSettings(),
        snapshotOverlayBytesMax: Int = PageLimits.copiedOverlayBytesMax,
        snapshotFormat: SnapshotFormat = SnapshotFormat.etcd, version: String = ""
    ) {
        self.requestBytesMax = requestBytesMax
        self.operationsMax = operationsMax
        self.requestTimeoutMilliseconds = requestTimeoutMilliseconds
        self.electionTimeoutMilliseconds = electionTimeoutMilliseconds
        self.quotaBytes = quotaBytes
        self.auth = auth
        self.snapshotOverlayBytesMax = snapshotOverlayBytesMax
        self.snapshotFormat = snapshotFormat
        self.version = version
    }

    /// Applies the limits that follow from a memory budget.
    package mutating func constrain(to budget: MemoryBudget, loops: Int) {
        snapshotOverlayBytesMax = budget.pinnedBytes
        partsHeldBytesMax = min(partsHeldBytesMax, budget.listBytes / loops)
        partsEncodedBytesMax = budget.encodedListBytes(loops: loops)
        listBytesMax = budget.listBytes
        responseBytesMax = budget.messageBytes
        snapshotBytes = budget.snapshotBytes
        keepAlivesMax = budget.keepAlivesMax
    }

    /// The maximum encoded size of a request message (Rules.md G12).
    package var receiveMessageBytesMax: Int { requestBytesMax + 524_288 }

    /// The bytes that etcd adds to a request (proposal ID, field tags) before it checks the size limit (Rules.md G12).
    static let proposalOverheadBytes = 21
}
