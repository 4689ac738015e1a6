// SourceClient.swift: the calls that a standby makes to one member of its source.
// Belongs here: requests, deadlines and logins. Never here: a call that changes a key, a lease or a user.

internal import Calls
internal import Etcd
internal import Member
internal import Offline
internal import Settings

/// One connection with its login; it is not used again after any failure but `refused`.
final class SourceClient {
    /// Longer than an election of etcd; a member that takes longer is partitioned or hung.
    private static let callMilliseconds: UInt64 = 3000
    /// For calls whose work grows with the database.
    static let scanMilliseconds: UInt64 = 120_000
    /// etcd cannot reuse freed pages while it sends a snapshot, so a slower download is abandoned.
    private static let snapshotBytesPerMillisecondMin: UInt64 = 1000
    /// A faster download would compete with the source's clients for its disk, processors and network.
    static let snapshotBytesPerMillisecondMax: UInt64 = 25_000
    /// The source sends half of a window at once, so that of a download is small.
    private static let windowBytes: (calls: Int32, watch: Int32) = (1 << 20, 8 << 20)
    /// A wait is interrupted this often to read the watch.
    private static let sliceMilliseconds: UInt64 = 50
    private static let watchdogMilliseconds: (interval: UInt64, timeout: UInt64) = (500, 2000)
    static let leasesPerPipeline = 100

    /// A linearizable read that returns only the header.
    static let probe = RangeRequest.with { ($0.key, $0.countOnly) = ([0], true) }.encoded()

    let endpoint: EndpointURL
    unowned let store: StandbyStore
    private let connection: any SourceConnection
    private var token = ""

    init(_ endpoint: EndpointURL, for store: StandbyStore) throws(StandbyFailure) {
        (self.endpoint, self.store) = (endpoint, store)
        connection = try store.host.connect(to: endpoint, windowBytes: Self.windowBytes.calls)
        try logIn()
    }

    /// Another connection with the same login.
    init(beside other: SourceClient) throws(StandbyFailure) {
        (endpoint, store, token) = (other.endpoint, other.store, other.token)
        connection = try store.host.connect(to: endpoint, windowBytes: Self.windowBytes.calls)
    }

    private var host: any StandbyHost { store.host }

    /// Whether the source has required a login.
    var hasToken: Bool { !token.isEmpty }

    private func logIn() throws(StandbyFailure) {
        guard let request = store.options.settings.loginRequest else { return }
        token = ""
        do throws(StandbyFailure) {
            token =
                (try attempt(.authenticate, request, 4 * Self.callMilliseconds)
                as LoginToken).token
            store.cost.logins += 1
        } catch .refused(let status) {
            guard !status.isAny(of: .authNotEnabled) else { return }
            if status.isAny(of: .authenticationFailed) { store.cost.logins += 1 }
            throw .refused(status)
        }
    }

    /// Makes a unary call, and logs in again if the token has expired or the source's users have changed.
    func call<Response: WireDecodable>(
        _ method: Method, _ request: [UInt8] = [], milliseconds: UInt64 = callMilliseconds
    ) throws(StandbyFailure) -> Response {
        do throws(StandbyFailure) {
            return try attempt(method, request, milliseconds)
        } catch .refused(let status)
            where status.asksForLogin
        {
            try logIn()
            return try attempt(method, request, milliseconds)
        }
    }

    private func attempt<Response: WireDecodable>(
        _ method: Method, _ request: [UInt8], _ milliseconds: UInt64
    ) throws(StandbyFailure) -> Response {
        try connection.begin(method, request, token: token)
        guard let message = try next(within: milliseconds), try next(within: milliseconds) == nil
        else {
            throw .failed("there is not exactly one response to \(method.path)")
        }
        return try Self.decode(message)
    }

    private func next(
        within milliseconds: UInt64, meanwhile: () throws(StandbyFailure) -> Void = {}
    ) throws(StandbyFailure) -> [UInt8]? {
        let deadline = host.now.advanced(milliseconds: milliseconds)
        while try !connection.wait(milliseconds: Self.sliceMilliseconds) {
            store.watch?.drain()
            try meanwhile()
            try store.checkHoldDeadline()
            guard host.now < deadline else {
                throw .failed(
                    "no response within \(milliseconds / 1000) s: the member hangs, or has no quorum"
                )
            }
        }
        let message = try connection.next()
        store.cost.bytes += message?.count ?? 0
        return message
    }

    static func decode<Response: WireDecodable>(_ message: [UInt8]) throws(StandbyFailure)
        -> Response
    {
        guard let response = Response(valid: message) else {
            throw .failed("a response cannot be decoded")
        }
        return response
    }

    /// The source's cluster ID and current revision, confirmed by its quorum.
    func header() throws(StandbyFailure) -> ResponseHeader {
        do throws(StandbyFailure) {
            return (try call(.range, Self.probe) as ReceivedHeaderResponse).header
        } catch .refused(let status) where status.isAny(of: .readOnly) {
            let response: StandbyResponse = try call(.standby)
            guard response.record.phase == .demoted else { throw .refused(status) }
            return response.header
        }
    }

    /// Reads linearizably, because grpc-proxy responds to other reads from a cache; a demoted source refuses that.
    func range(_ request: RangeRequest) throws(StandbyFailure) -> ReceivedRangeResponse {
        do throws(StandbyFailure) {
            return try call(.range, request.encoded(), milliseconds: 5 * Self.callMilliseconds)
        } catch .refused(let status) where status.isAny(of: .readOnly) && !request.serializable {
            var request = request
            request.serializable = true
            return try range(request)
        }
    }

    /// The source's own record; empty for etcd and for older releases.
    func record() throws(StandbyFailure) -> StandbyRecord {
        do throws(StandbyFailure) {
            return (try call(.standby) as StandbyResponse).record
        } catch .refused(let status)
            where status.lacksStandbySupport
        {
            return .empty
        }
    }

    /// The state of the source's authentication; nil while a member may run etcd 3.4.
    ///
    /// AuthStatus goes through etcd's log, and etcd before 3.4.31 panics on that entry, again at each restart.
    func authStatus() throws(StandbyFailure) -> SourceAuthStatus? {
        do throws(StandbyFailure) {
            // The members of a cluster are at most one minor release apart.
            let release = (try call(.status) as SourceStatus).release
            guard release >= (3, 5) else { return nil }
            if release == (3, 5) {
                // This only reads, and succeeds only if the cluster's version, that of its oldest member, is 3.5.
                let request = DowngradeRequest.with { ($0.action, $0.version) = (.validate, "3.4") }
                _ = try call(.downgrade, request.encoded()) as ReceivedHeaderResponse
            }
            return try call(.authStatus)
        } catch .refused(let status)
            where [.unimplemented, .invalidArgument, .failedPrecondition].contains(status.code)
            && !status.isAny(of: .userNameEmpty, .userNotFound)
        {
            return nil
        }
    }

    /// Returns those of the leases that still exist.
    func leases(_ ids: [Int64]) throws(StandbyFailure) -> [SourceLease] {
        var leases: [SourceLease] = []
        for start in stride(from: 0, to: ids.count, by: Self.leasesPerPipeline) {
            let requests = ids[start...].prefix(Self.leasesPerPipeline).map { id in
                LeaseTimeToLiveRequest.with { $0.id = id }.encoded()
            }
            store.watch?.drain()
            // The first call renews an expired login, and notices a hung member early.
            leases.append(try call(.leaseTimeToLive, requests[0]))
            for message in try connection.pipeline(
                .leaseTimeToLive, Array(requests.dropFirst()), token: token)
            {
                leases.append(try Self.decode(message))
            }
        }
        return leases.filter { (1...Executor.leaseTTLMax).contains($0.granted) }
    }

    /// Downloads a snapshot into a temporary file.
    func snapshot(meanwhile: () throws(StandbyFailure) -> Void = {}) throws(StandbyFailure)
        -> SourceSnapshot
    {
        let spool = try spooling { () throws(CommandError) in
            try SourceSnapshot.Spool(beside: store.options.spoolPath)
        }
        try connection.begin(
            .snapshot, SnapshotRequest.with { $0.wantsEtcd = true }.encoded(), token: token)
        var deadline = host.now.advanced(milliseconds: Self.scanMilliseconds)
        // Martlet measures its database before it sends the first part.
        var timeout = Self.scanMilliseconds
        var (due, unpaced) = (host.now, UInt64(0))
        var watchdog: (client: SourceClient?, last: Tick) = (nil, host.now)
        while let message = try next(within: timeout, meanwhile: meanwhile) {
            try meanwhile()
            let part: SnapshotPart = try Self.decode(message)
            try spooling { () throws(CommandError) in try spool.add(part) }
            timeout = 5 * Self.callMilliseconds
            deadline = deadline.advanced(
                milliseconds: UInt64(part.blob.count) / Self.snapshotBytesPerMillisecondMin)
            guard host.now < deadline else {
                throw .failed("the snapshot arrives at less than 1 MB/s")
            }
            if host.now.since(watchdog.last) >= Self.watchdogMilliseconds.interval {
                let client =
                    if let known = watchdog.client { known } else { try SourceClient(beside: self) }
                try client.requireReads()
                watchdog = (client, host.now)
            }
            unpaced += UInt64(part.blob.count)
            guard unpaced >= 8 * Self.snapshotBytesPerMillisecondMax else { continue }
            // Relayed writes wait for a download, or for the users in it.
            if !store.record.relays {
                due = due.advanced(milliseconds: unpaced / Self.snapshotBytesPerMillisecondMax)
            }
            try store.pause(milliseconds: due.since(host.now))
            (due, unpaced) = (max(due, host.now), unpaced % Self.snapshotBytesPerMillisecondMax)
        }
        store.abandonedDownloads = 0
        return try spooling { () throws(CommandError) in try spool.finish() }
    }

    /// Fails if the member blocks reads, as it does while a defragmentation waits for the end of a snapshot.
    private func requireReads() throws(StandbyFailure) {
        let probe = RangeRequest.with {
            ($0.key, $0.countOnly, $0.serializable) = ([0], true, true)
        }
        do throws(StandbyFailure) {
            let timeout = Self.watchdogMilliseconds.timeout << min(store.abandonedDownloads, 3)
            _ = try call(.range, probe.encoded(), milliseconds: timeout) as ReceivedHeaderResponse
        } catch .failed(let reason) {
            // A slow disk blocks reads too, and must not prevent every download.
            store.abandonedDownloads += 1
            throw .failed(
                "the download was abandoned, in case it blocks a defragmentation: \(reason)")
        }
    }

    /// Watches all keys on a second connection.
    func watch(after revision: Int64) throws(StandbyFailure) -> any SourceConnection {
        let request = WatchCreateRequest.with {
            ($0.key, $0.rangeEnd, $0.startRevision) = ([0], [0], revision + 1)
        }
        let stream = try host.connect(to: endpoint, windowBytes: Self.windowBytes.watch)
        try stream.begin(.watch, WatchRequest.create(request).encoded(), token: token)
        return stream
    }
}
