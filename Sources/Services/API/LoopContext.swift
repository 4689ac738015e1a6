// LoopContext.swift: what all services of one event loop work with, and their settings.
// Belongs here: what belongs to no service. Never here: calls (ReplicaClient.swift), what a method does (the services).

package import Calls
package import Etcd
package import Member
package import Query
package import Storage

/// What the services of one loop share.
package final class LoopContext {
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
    /// Gets an encoded `ClusterReport`, and passes it on in a later turn of this loop; nil where there is none.
    package var reporter: ((@escaping ([UInt8]) -> Void) -> Void)?
    /// The cluster's id, as each answer of API v2 has it.
    package private(set) lazy var clusterIDText = identity.clusterID.idText

    package init(
        identity: Identity, limits: RouterLimits, status: SharedStatus, store: LoopStore,
        environment: any LoopEnvironment, loop: Int32, pages: PageStore,
        queries: QuerySlots = QuerySlots(), memory: MemoryAccount = MemoryAccount()
    ) {
        self.memory = memory
        memoryQueue = MemoryQueue(
            memory, environment, timeoutMilliseconds: limits.requestTimeoutMilliseconds)
        self.identity = identity
        self.limits = limits
        self.status = status
        self.store = store
        self.environment = environment
        self.loop = loop
        self.pages = pages
        self.queries = queries
    }

    /// A header at a revision (G4).
    func header(revision: Int64) -> ResponseHeader {
        ResponseHeader(
            clusterID: identity.clusterID, memberID: identity.memberID, revision: revision,
            raftTerm: status.term)
    }

    /// A header at the newest revision that is published here.
    var newestHeader: ResponseHeader { header(revision: max(1, status.revision)) }

    /// Reads the store, reporting its errors.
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

/// Settings of the front end.
package struct RouterLimits: Sendable {
    /// `--max-request-bytes`.
    package var requestBytesMax: Int
    /// `--max-txn-ops`.
    package var operationsMax: Int
    /// How long a request may wait for the replica (G8), in milliseconds.
    package var requestTimeoutMilliseconds: UInt64
    /// `--election-timeout`.
    package var electionTimeoutMilliseconds: UInt64
    /// `--quota-backend-bytes`, as Status shows it.
    package var quotaBytes: Int64?
    /// How users prove who they are.
    package var auth: AuthSettings
    /// Page versions in memory above which a snapshot with a slow client, or a read that takes long, is ended.
    var snapshotOverlayBytesMax: Int
    /// Bytes that answers sent in parts may hold; beyond, what is not small waits.
    ///
    /// By default a list of ten million keys, or ten of a million.
    var partsHeldBytesMax = 80 << 20
    /// Bytes of such answers whose rows need not be read twice: by default four lists of 10,000 keys of 1 kB.
    var partsEncodedBytesMax = 40 << 20
    /// What one list may hold to order its rows.
    var listBytesMax = Int.max
    /// The maximum size of a response that cannot be sent in parts.
    var responseBytesMax = RangeLimits.unsplitResponseBytesMax
    /// The waiting keepalives that the connections of one event loop share.
    var keepAlivesMax = MemoryBudget().keepAlivesMax(loops: 1)
    /// What a snapshot download is charged.
    var snapshotBytes = 0
    /// `--martlet-snapshot-format`.
    package var snapshotFormat: SnapshotFormat
    /// The directory or bucket of the continuous backup; empty for none.
    package var archiveLocation = ""
    /// Shown by Status and /version.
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
        (listBytesMax, responseBytesMax) = (budget.listBytes, budget.messageBytes)
        snapshotBytes = budget.snapshotBytes
        keepAlivesMax = budget.keepAlivesMax(loops: loops)
    }

    /// The greatest request message in its wire form (G12).
    package var receiveMessageBytesMax: Int { requestBytesMax + 524_288 }

    /// What etcd's proposal adds to a request: its own id and the tags around both (G12).
    static let proposalOverheadBytes = 21
}
