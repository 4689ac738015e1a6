// SourceClient+Snapshot.swift: downloads a snapshot without harming the source.
// Belongs here: the pace, and when a download is abandoned. Never here: its contents (SourceSnapshot.swift).

internal import Calls
internal import Etcd
internal import Member
internal import Offline

extension SourceClient {
    /// Martlet measures its database before it sends the first part.
    private static let scanMilliseconds: UInt64 = 120_000
    /// etcd cannot reuse freed pages while it sends a snapshot, so a slower download is abandoned.
    private static let snapshotBytesPerMillisecondMin: UInt64 = 1000
    /// A faster download would compete with the source's clients for its disk, processors and network.
    static let snapshotBytesPerMillisecondMax: UInt64 = 25_000
    private static let watchdogMilliseconds: (interval: UInt64, timeout: UInt64) = (500, 2000)

    /// Downloads a snapshot into a temporary file, on a connection that a failure closes.
    func snapshot() throws(StandbyFailure) -> SourceSnapshot {
        let expected = try header()
        let client = SourceClient(beside: self)
        // A load balancer may choose another member, which this also brings up to date.
        guard try client.header().clusterID == expected.clusterID else {
            throw .failed("the endpoint leads to several clusters")
        }
        return try client.download()
    }

    private func download() throws(StandbyFailure) -> SourceSnapshot {
        let host = store.host
        let spool = try spooling { () throws(CommandError) in
            try SourceSnapshot.Spool(beside: store.options.spoolPath)
        }
        let number = begin(.snapshot, SnapshotRequest.with { $0.wantsEtcd = true }.encoded())
        var deadline = host.now.advanced(milliseconds: Self.scanMilliseconds)
        var timeout = Self.scanMilliseconds
        var due = host.now
        var unpaced = UInt64(0)
        var watchdog: (client: SourceClient?, last: Tick) = (nil, host.now)
        while true {
            let outcome = try next(of: number, within: timeout)
            if case .failure(let status) = outcome, status.code == .ok { break }
            let part: SnapshotPart = try outcome.decoded()
            try spooling { () throws(CommandError) in try spool.add(part) }
            timeout = Self.callMilliseconds
            deadline = deadline.advanced(
                milliseconds: UInt64(part.blob.count) / Self.snapshotBytesPerMillisecondMin)
            guard host.now < deadline else {
                throw .failed("the snapshot arrives at less than 1 MB/s")
            }
            if host.now.since(watchdog.last) >= Self.watchdogMilliseconds.interval {
                let client = watchdog.client ?? SourceClient(beside: self)
                try client.requireReads()
                watchdog = (client, host.now)
            }
            unpaced += UInt64(part.blob.count)
            guard unpaced >= 8 * Self.snapshotBytesPerMillisecondMax else { continue }
            // Relayed writes wait for a download, or for the users in it, and the etcd of a rollback has no clients.
            if !store.record.relays, !store.record.rollback.isActive {
                due = due.advanced(milliseconds: unpaced / Self.snapshotBytesPerMillisecondMax)
            }
            try store.pause(milliseconds: due.since(host.now))
            due = max(due, host.now)
            unpaced = unpaced % Self.snapshotBytesPerMillisecondMax
        }
        store.abandonedDownloads = 0
        return try spooling { () throws(CommandError) in try spool.finish() }
    }

    /// Fails if the member blocks reads, as it does while a defragmentation waits for the end of a snapshot.
    private func requireReads() throws(StandbyFailure) {
        let probe = RangeRequest.with {
            $0.key = [0]
            $0.countOnly = true
            $0.serializable = true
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
}
