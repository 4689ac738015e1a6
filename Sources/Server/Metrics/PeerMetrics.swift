// PeerMetrics.swift: the per-peer etcd_network_* metrics.
// Belongs here: their series, which are added and removed with the members. Never here: counting (PeerNetwork).
// Source: etcd's /metrics; its labels To, From, Remote and Local are member IDs in hexadecimal.

internal import Member
internal import Raft
import Synchronization

/// The metrics of one peer; thread-safe.
final class PeerCounts: Sendable {
    let sentBytes = Counter()
    let receivedBytes = Counter()
    let sentFailures = Counter()
    let receivedFailures = Counter()
    /// Smoothed round-trip times on the connection that carries Raft messages (`PeerProbe`).
    let roundTripSeconds = Histogram(.doubling(from: 0.0001, count: 16), unit: .seconds)
    /// Round-trip statistics for /v2/stats/leader.
    let roundTrips = RoundTrips()
    let isActive = Gauge()
    let disconnects = Counter()
    let snapshotsSent = TransferCounts()
    let snapshotsReceived = TransferCounts()
}

/// Statistics of all round-trip times to one peer, in milliseconds.
final class RoundTrips: Sendable {
    private struct Sums {
        var count = 0.0
        var current = 0.0
        var sum = 0.0
        var sumOfSquares = 0.0
        var minimum = 0.0
        var maximum = 0.0
    }

    private let sums = Mutex(Sums())

    func add(nanoseconds: UInt64) {
        let time = Double(nanoseconds) / 1e6
        sums.withLock { sums in
            sums.minimum = sums.count == 0 ? time : min(sums.minimum, time)
            sums.maximum = max(sums.maximum, time)
            sums.count += 1
            sums.current = time
            sums.sum += time
            sums.sumOfSquares += time * time
        }
    }

    /// The latency object of /v2/stats/leader, and the number of samples.
    var json: (latency: String, count: UInt64) {
        let sums = sums.withLock { $0 }
        let average = sums.count == 0 ? 0 : sums.sum / sums.count
        let variance = sums.count == 0 ? 0 : sums.sumOfSquares / sums.count - average * average
        let latency =
            "{\"current\":\(sums.current),\"average\":\(average),"
            + "\"standardDeviation\":\(max(0, variance).squareRoot()),"
            + "\"minimum\":\(sums.minimum),\"maximum\":\(sums.maximum)}"
        return (latency, UInt64(sums.count))
    }
}

/// The metrics of snapshot transfers in one direction, for one peer.
final class TransferCounts: Sendable {
    let successes = Counter()
    let failures = Counter()
    let inflight = Gauge()
    let seconds = Histogram(.doubling(from: 0.1, count: 10), unit: .seconds)

    func began() { inflight.add(1) }

    func ended(isComplete: Bool, nanoseconds: UInt64) {
        inflight.add(-1)
        (isComplete ? successes : failures).increment()
        if isComplete { seconds.observe(nanoseconds: nanoseconds) }
    }
}

/// The metrics of all current peers; thread-safe.
final class PeerMetrics: Sendable {
    private let members = Mutex<[(id: MemberID, counts: PeerCounts)]>([])
    /// The index that was applied when the last attempt to fetch a snapshot found the disk too small; else nil.
    let lackedSnapshotSpaceAt = Mutex<LogIndex?>(nil)

    /// Returns a peer's metrics, or a throwaway instance if `update` has not listed the peer.
    ///
    /// Connections to a removed member close some seconds later, and must not recreate its series.
    func counts(of member: MemberID) -> PeerCounts {
        let known = members.withLock { members in
            members.first(where: { $0.id == member })?.counts
        }
        return known ?? PeerCounts()
    }

    var all: [(id: MemberID, counts: PeerCounts)] { members.withLock { $0 } }

    /// Sets the current peers, adding and removing their series.
    func update(_ ids: [MemberID]) {
        members.withLock { members in
            members.removeAll { member in !ids.contains(member.id) }
            for id in ids where !members.contains(where: { $0.id == id }) {
                members.append((id, PeerCounts()))
            }
            members.sort { $0.id < $1.id }
        }
    }

    var isReceivingSnapshot: Bool {
        members.withLock { $0 }.contains { $0.counts.snapshotsReceived.inflight.value > 0 }
    }

    /// Describes a metric family with one series per peer.
    private typealias Family = (
        name: String, kind: MetricFamily.Kind, help: String, label: String,
        source: @Sendable (PeerCounts) -> MetricFamily.Source
    )

    private static let knownPeers = "etcd_network_known_peers"

    private static let traffic: [Family] = [
        (
            "etcd_network_peer_sent_bytes_total", .counter, "Bytes sent to members.", "To",
            { .counter($0.sentBytes) }
        ),
        (
            "etcd_network_peer_received_bytes_total", .counter, "Bytes received from members.",
            "From", { .counter($0.receivedBytes) }
        ),
        (
            "etcd_network_peer_sent_failures_total", .counter,
            "Messages that could not be sent to members.", "To", { .counter($0.sentFailures) }
        ),
        (
            "etcd_network_peer_received_failures_total", .counter,
            "Messages of members that could not be read.", "From",
            { .counter($0.receivedFailures) }
        ),
        (
            "etcd_network_peer_round_trip_time_seconds", .histogram,
            "Round-trip time to a member.", "To", { .histogram($0.roundTripSeconds) }
        ),
        (
            "etcd_network_active_peers", .gauge, "1 while a member is connected.", "Remote",
            { .gauge($0.isActive) }
        ),
        (
            knownPeers, .gauge, "1 for each member, this one too.", "Remote",
            { _ in .computed { 1 } }
        ),
        (
            "etcd_network_disconnected_peers_total", .counter,
            "Connections to members that broke.", "Remote", { .counter($0.disconnects) }
        ),
    ]

    /// The families for snapshot transfers in one direction.
    private static func transfers(
        _ direction: String, _ label: String, _ done: String,
        _ counts: @escaping @Sendable (PeerCounts) -> TransferCounts
    ) -> [Family] {
        let name = "etcd_network_snapshot_\(direction)"
        return [
            (
                "\(name)_success", .counter, "Snapshots \(done).", label,
                { .counter(counts($0).successes) }
            ),
            (
                "\(name)_failures", .counter, "Failed snapshot transfers.", label,
                { .counter(counts($0).failures) }
            ),
            (
                "\(name)_inflights_total", .gauge, "Snapshots being \(done).", label,
                { .gauge(counts($0).inflight) }
            ),
            (
                "\(name)_total_duration_seconds", .histogram, "Duration of snapshot transfers.",
                label,
                { .histogram(counts($0).seconds) }
            ),
        ]
    }

    func register(_ registry: inout MetricRegistry, ownID: MemberID) {
        let own = ownID.idText
        let all =
            Self.traffic + Self.transfers("send", "To", "sent") { $0.snapshotsSent }
            + Self.transfers("receive", "From", "fetched") { $0.snapshotsReceived }
        for (name, kind, help, label, source) in all {
            var family = MetricFamily(name: name, help: help, kind: kind, series: [])
            if name == Self.knownPeers {
                let labels = MetricLabels([("Local", own), ("Remote", own)])
                family.series.append((labels, .computed { 1 }))
            }
            family.dynamic = { [self] in
                members.withLock { $0 }.map { id, counts in
                    let other = (name: label, value: id.idText)
                    let pairs = label == "Remote" ? [("Local", own), other] : [other]
                    return (MetricLabels(pairs), source(counts))
                }
            }
            registry.add(family)
        }
    }
}
