// MetricsTests.swift: what a scrape of /metrics returns, and warnings of what is measured.
// Source of the expectations: /metrics of etcd 3.5.16 and Prometheus's text format 0.0.4.

import Dispatch
import Formatting
import SimulationDisk
import Storage
import Synchronization
import Testing

@testable import Etcd
@testable import Machine
@testable import Member
@testable import MemberTestSupport
@testable import Server
@testable import Settings

@Suite struct MetricsTests {
    private let identity = MetricIdentity(
        memberID: 0x8e9e_05c5_2164_694d, serverVersion: "3.5.16", clusterVersion: "3.5")

    private func make(_ level: MetricsLevel = .basic) -> Metrics {
        Metrics(identity: identity, methods: MetricMethod.standard, level: level)
    }

    private func lines(_ metrics: Metrics) -> [String] {
        String(decoding: metrics.exposition(), as: UTF8.self).split(separator: "\n").map(
            String.init)
    }

    // Without this, each scrape makes the next one slower, and after some hundred thousand the process ends.
    @Test("scrape: bound metrics still return their values after a million reads")
    func manyScrapes() {
        let gauge = Gauge()
        let counter = Counter()
        gauge.bind { 7 }
        counter.bind { 5 }
        var isRight = true
        for _ in 0..<1_000_000 { isRight = isRight && gauge.value == 7 && counter.value == 5 }
        #expect(isRight)
    }

    @Test("scrape: every line is a comment or a name, labels and a number; families are sorted")
    func format() throws {
        let pattern = try Regex(
            #"[a-z_]+(\{[A-Za-z_]+="[^"\\\n]*"(,[A-Za-z_]+="[^"\\\n]*")*\})? (\+Inf|-?[0-9.]+(e[-+]?[0-9]+)?)"#
        )
        var families: [String] = []
        for line in lines(make(.extensive)) {
            if line.hasPrefix("# TYPE ") {
                families.append(String(line.split(separator: " ")[2]))
            } else if !line.hasPrefix("# HELP ") {
                #expect(line.wholeMatch(of: pattern) != nil, "\(line)")
            }
        }
        #expect(families == families.sorted())
        #expect(Set(families).count == families.count)
    }

    @Test(
        "scrape: what the alert rules and the dashboard read is there",
        arguments: [
            "etcd_server_has_leader 0", "etcd_server_leader_changes_seen_total 0",
            "etcd_server_proposals_failed_total 0", "etcd_server_proposals_pending 0",
            "etcd_server_proposals_committed_total 0", "etcd_server_proposals_applied_total 0",
            "etcd_disk_wal_fsync_duration_seconds_bucket{le=\"0.001\"} 0",
            "etcd_disk_backend_commit_duration_seconds_bucket{le=\"8.192\"} 0",
            "etcd_mvcc_db_total_size_in_bytes 0", "etcd_mvcc_db_total_size_in_use_in_bytes 0",
            "etcd_server_quota_backend_bytes 0", "etcd_network_client_grpc_sent_bytes_total 0",
            "etcd_network_client_grpc_received_bytes_total 0",
            "etcd_server_id{server_id=\"8e9e05c52164694d\"} 1",
            "etcd_server_version{server_version=\"3.5.16\"} 1",
            "etcd_cluster_version{cluster_version=\"3.5\"} 1",
            "etcd_debugging_lease_ttl_total_bucket{le=\"8388608\"} 0",
        ])
    func wellKnown(line: String) {
        #expect(lines(make()).contains(line))
    }

    @Test("scrape: types are etcd's, also where a gauge is named total")
    func types() {
        let all = lines(make())
        for type in [
            "etcd_server_proposals_committed_total gauge", "etcd_disk_wal_write_bytes_total gauge",
            "etcd_mvcc_put_total counter", "grpc_server_handled_total counter",
            "process_cpu_seconds_total counter", "process_resident_memory_bytes gauge",
            "etcd_disk_wal_fsync_duration_seconds histogram",
        ] {
            #expect(all.contains("# TYPE \(type)"), "\(type)")
        }
    }

    @Test("gRPC: all methods times all codes exist with 0 from the start")
    func zeroSeries() {
        let all = lines(make())
        #expect(MetricMethod.standard.count == 43)
        #expect(all.filter { $0.hasPrefix("grpc_server_handled_total{") }.count == 43 * 17)
        #expect(all.filter { $0.hasPrefix("grpc_server_started_total{") }.count == 43)
        #expect(
            all.contains(
                #"grpc_server_handled_total{grpc_code="OK",grpc_method="Range","#
                    + #"grpc_service="etcdserverpb.KV",grpc_type="unary"} 0"#
            ))
        #expect(
            all.contains(
                #"grpc_server_started_total{grpc_method="Watch","#
                    + #"grpc_service="etcdserverpb.Watch",grpc_type="bidi_stream"} 0"#
            ))
        #expect(!all.contains { $0.hasPrefix("grpc_server_handling_seconds") })
    }

    @Test("gRPC: calls are counted by method and code, unknown codes as Unknown")
    func calls() throws {
        let metrics = make(.extensive)
        let put = metrics.methods[1]
        put.started.increment()
        put.finished(code: 0)
        put.finished(code: 8)
        put.finished(code: 99)
        put.handlingSeconds?.observe(nanoseconds: 7_000_000)
        let all = lines(metrics)
        let labels = #"grpc_method="Put",grpc_service="etcdserverpb.KV",grpc_type="unary""#
        #expect(all.contains("grpc_server_started_total{\(labels)} 1"))
        for code in ["OK", "ResourceExhausted", "Unknown"] {
            #expect(all.contains("grpc_server_handled_total{grpc_code=\"\(code)\",\(labels)} 1"))
        }
        #expect(all.contains("grpc_server_handling_seconds_bucket{\(labels),le=\"0.005\"} 0"))
        #expect(all.contains("grpc_server_handling_seconds_bucket{\(labels),le=\"0.01\"} 1"))
        #expect(all.contains("grpc_server_handling_seconds_sum{\(labels)} 0.007"))
        #expect(all.contains("grpc_server_msg_received_total{\(labels)} 1"))
        #expect(all.contains("grpc_server_msg_sent_total{\(labels)} 1"))
    }

    @Test("gRPC: every method that has series in etcd is served, and so has them here")
    func standardMethods() {
        let served = Set(Method.allCases.map(\.path))
        #expect(MetricMethod.standard.filter { !served.contains($0.path) } == [])
    }

    @Test("gRPC: streams count their messages one by one")
    func streams() throws {
        let metrics = make()
        let watch = try #require(
            metrics.methods.first { $0.method.path == "/etcdserverpb.Watch/Watch" })
        watch.started.increment()
        watch.streamReceived.increment(by: 2)
        watch.streamSent.increment(by: 7)
        let labels =
            #"grpc_method="Watch",grpc_service="etcdserverpb.Watch",grpc_type="bidi_stream""#
        let all = lines(metrics)
        #expect(all.contains("grpc_server_msg_received_total{\(labels)} 2"))
        #expect(all.contains("grpc_server_msg_sent_total{\(labels)} 7"))
    }

    @Test("histogram: a value on a bound falls below it, one beyond all bounds into +Inf")
    func histogramBounds() {
        let histogram = Histogram(.doubling(from: 0.001, count: 3), unit: .seconds)
        for nanoseconds in [0, 1_000_000, 1_000_001, 4_000_000, 4_000_001] as [UInt64] {
            histogram.observe(nanoseconds: nanoseconds)
        }
        let snapshot = histogram.snapshot()
        #expect(snapshot.cumulative == [2, 3, 4, 5])
        #expect(snapshot.sum == 0.010000002)
    }

    @Test("histogram: milliseconds and plain numbers show their own unit")
    func histogramUnits() {
        let milliseconds = Histogram(.doubling(from: 1, count: 2), unit: .milliseconds)
        milliseconds.observe(nanoseconds: 1_500_000)
        #expect(milliseconds.snapshot() == .init(cumulative: [0, 1, 1], sum: 1.5))
        let plain = Histogram(.doubling(from: 1, count: 24), unit: .plain)
        plain.observe(60)
        #expect(plain.snapshot().cumulative[5] == 0)
        #expect(plain.snapshot().cumulative[6] == 1)
        #expect(plain.snapshot().sum == 60)
    }

    @Test("histogram: those with labels appear with their first use")
    func applyHistogram() {
        let metrics = make()
        #expect(!lines(metrics).contains { $0.hasPrefix("etcd_server_apply_duration_seconds") })
        metrics.server.applySeconds(.txn, success: true).observe(nanoseconds: 50_000)
        metrics.server.applySeconds(.put, success: false).observe(nanoseconds: 1)
        let own = lines(metrics).filter { $0.hasPrefix("etcd_server_apply_duration_seconds_count") }
        #expect(
            own == [
                #"etcd_server_apply_duration_seconds_count{op="Put",success="false",version="v3"} 1"#,
                #"etcd_server_apply_duration_seconds_count{op="Txn",success="true",version="v3"} 1"#,
            ])
    }

    @Test("gauges and counters: set, moved, bound to a part that counts on its own")
    func bound() {
        let metrics = make()
        metrics.mvcc.watchers.add(3)
        metrics.mvcc.watchers.add(-1)
        metrics.server.hasLeader.set(1)
        metrics.mvcc.dbTotalBytes.bind { 20480 }
        metrics.network.sentBytes.increment(by: 5)
        metrics.network.sentBytes.bind { 100 }
        let all = lines(metrics)
        #expect(all.contains("etcd_debugging_mvcc_watcher_total 2"))
        #expect(all.contains("etcd_server_has_leader 1"))
        #expect(all.contains("etcd_mvcc_db_total_size_in_bytes 20480"))
        #expect(all.contains("etcd_network_client_grpc_sent_bytes_total 105"))
    }

    @Test("quota: without a quota the usage ratio is negative, and triggers no alert")
    func noQuota() {
        let metrics = make()
        metrics.server.bindQuota { nil }
        #expect(lines(metrics).contains("etcd_server_quota_backend_bytes -1"))
        metrics.server.bindQuota { 1 << 30 }
        #expect(lines(metrics).contains("etcd_server_quota_backend_bytes 1073741824"))
    }

    // Without scheduled backups, the alert on their age would take a 0 for a backup of 1970.
    @Test("backups: their metrics are there only where some are scheduled")
    func backups() {
        let scheduled = Metrics(identity: identity, methods: [], level: .basic, makesBackups: true)
        #expect(lines(scheduled).contains("martlet_backup_last_success_timestamp_seconds 0"))
        #expect(
            lines(make()).filter { $0.hasPrefix("martlet_backup") } == ["martlet_backup_inactive 0"]
        )
    }

    // Without this, it is timed until this member leads again, which may be months later.
    @Test("compaction: one that is cut short by a loss of leadership is not timed, the next one is")
    func compactionCutShort() {
        let metrics = make()
        let meter = ReplicaMeter(
            metrics: metrics, logger: LoggedLines().logger, slowApply: .zero,
            heartbeatMilliseconds: 100)
        meter.note(.compacting)
        meter.observe(at: .leaderChanged(term: 2, leader: nil))
        meter.observe(at: .compacted(revision: 5))
        #expect(metrics.mvcc.compactionMilliseconds.snapshot().cumulative.last == 0)
        meter.note(.compacting)
        meter.observe(at: .compacted(revision: 6))
        #expect(metrics.mvcc.compactionMilliseconds.snapshot().cumulative.last == 1)
    }

    // Without this, each that takes a millisecond is counted with --warning-apply-duration=0.
    @Test("apply: a request counts as slow beyond the limit, and never without one")
    func slowApplies() {
        let metrics = make()
        for limit in [.zero, .nanoseconds(1), .seconds(3600)] as [Duration] {
            let meter = ReplicaMeter(
                metrics: metrics, logger: LoggedLines().logger, slowApply: limit,
                heartbeatMilliseconds: 100)
            meter.note(.executing)
            let end = MonotonicClock.nanoseconds + 2_000_000
            while MonotonicClock.nanoseconds < end {}
            meter.note(.executed(.put, succeeded: true))
        }
        #expect(metrics.server.slowApplies.value == 1)
    }

    // Without this, it is only counted, and the log does not say why followers campaign.
    @Test("heartbeats: a leader that is late by more than their interval warns, once a minute")
    func lateHeartbeats() {
        let metrics = make()
        let lines = LoggedLines()
        let meter = ReplicaMeter(
            metrics: metrics, logger: lines.logger, slowApply: .zero,
            heartbeatMilliseconds: 100)
        func wake(_ lateness: UInt64, second: UInt64 = 0, sendsHeartbeats: Bool = true) {
            let due = Tick(milliseconds: second * 1000)
            meter.woke(
                due: due, now: due.advanced(milliseconds: lateness),
                sendsHeartbeats: sendsHeartbeats)
        }
        wake(100)
        wake(5000, sendsHeartbeats: false)
        #expect(lines.all.isEmpty)
        wake(450)
        wake(101, second: 20)
        #expect(lines.all.count == 1)
        #expect(lines.all.last?.contains("late by=450ms") == true)
        wake(300, second: 60)
        #expect(lines.all.count == 2)
        #expect(lines.all.last?.contains("late by=300ms lines left out=1") == true)
        #expect(metrics.server.heartbeatSendFailures.value == 3)
    }

    /// Has a file synced again and again; returns what is logged.
    private func linesOfSyncs(
        _ count: Int, of path: String, taking nanoseconds: UInt64
    ) throws -> [String] {
        let lines = LoggedLines()
        let clock = SteppingClock(nanoseconds)
        let disk = TimedDisk(
            SimulatedDisk(), logDirectory: "log", metrics: make().disk, logger: lines.logger
        ) { clock.look() }
        try disk.createDirectory("log")
        let file = try disk.open(path, create: true)
        for _ in 0..<count { try file.sync() }
        return lines.all
    }

    // Without this, a follower whose disk takes three seconds for each sync says nothing.
    @Test("disk: a sync of the log that takes more than a second is warned of, once a minute")
    func slowSyncs() throws {
        let second: UInt64 = 1_000_000_000
        // They end after 6 s, 12 s and so on: nine in the first minute, the tenth in the next.
        let lines = try linesOfSyncs(10, of: "log/1.wal", taking: 3 * second)
        #expect(lines.count == 2)
        #expect(lines.first?.hasPrefix("slow fdatasync: ") == true)
        #expect(lines.first?.hasSuffix("took=3.000000s") == true)
        #expect(lines.last?.contains("lines left out=8") == true)
        #expect(try linesOfSyncs(1, of: "log/1.wal", taking: second).isEmpty)
        // No write waits for these.
        #expect(try linesOfSyncs(1, of: "log/prepare.tmp", taking: 3 * second).isEmpty)
        #expect(try linesOfSyncs(1, of: "db", taking: 3 * second).isEmpty)
    }

    // Without this, large checkpoints on ordinary disks trigger etcd's alert on slow commits.
    @Test("disk: page syncs do not count as commits, nor preallocation syncs as WAL syncs")
    func kindsOfSyncs() throws {
        let metrics = make().disk
        let disk = TimedDisk(
            SimulatedDisk(), logDirectory: "log", metrics: metrics, logger: LoggedLines().logger)
        try disk.createDirectory("log")
        for path in ["log/1.wal", "log/prepare.tmp", "db", "db.pages", "db.meta"] {
            try disk.open(path, create: true).sync()
        }
        let counts = [
            metrics.walFsyncSeconds, metrics.backendCommitSeconds, metrics.databaseSyncSeconds,
        ].map { $0.snapshot().cumulative.last }
        #expect(counts == [1, 1, 2])
    }

    @Test("counters: no increment of several threads is lost")
    func threads() {
        let metrics = make()
        DispatchQueue.concurrentPerform(iterations: 4) { _ in
            for _ in 0..<1000 {
                metrics.mvcc.puts.increment()
                metrics.disk.walFsyncSeconds.observe(nanoseconds: 10)
            }
        }
        #expect(metrics.mvcc.puts.value == 4000)
        #expect(metrics.disk.walFsyncSeconds.snapshot().cumulative.last == 4000)
    }

    @Test("labels: quotes, backslashes and newlines are escaped")
    func escaping() {
        #expect(MetricLabels([("a", "x\"\\\ny")]).text == #"a="x\"\\\ny""#)
    }

    @Test(
        "numbers: whole ones without a point, others as Prometheus reads them",
        arguments: [
            (0, "0"), (2_147_483_648, "2147483648"), (0.001, "0.001"), (-1, "-1"),
            (.infinity, "+Inf"), (-.infinity, "-Inf"), (.nan, "NaN"), (5e-05, "5e-05"),
        ] as [(Double, String)])
    func numbers(value: Double, text: String) {
        #expect(Units.exact(value) == text)
    }

    @Test("process: the kernel's files are read, with names that hold brackets and spaces")
    func processFiles() {
        var statistics = ProcessStatistics()
        let fields = (3...52).map { "\($0)" }.joined(separator: " ")
        statistics.parse(stat: "1 (a) b (c) \(fields)", bootTime: "cpu 1\nbtime 1000\n")
        #expect(statistics.cpuSeconds == 0.29)
        #expect(statistics.virtualBytes == 23)
        #expect(statistics.startSecondsSince1970 == 1000.22)
        statistics.parse(
            network: "h|h\n h\n  lo: 10 0 0 0 0 0 0 0 20 0\n eth0: 1 0 0 0 0 0 0 0 2 0\n")
        #expect(statistics.receivedBytes == 11)
        #expect(statistics.sentBytes == 22)
        var broken = ProcessStatistics()
        broken.parse(stat: "1 (x", bootTime: "")
        broken.parse(stat: "1 (x) S 1", bootTime: "")
        #expect(broken == ProcessStatistics())
    }

    @Test("process: this process's own metrics are plausible")
    func ownProcess() {
        let statistics = ProcessStatistics.read()
        #expect(statistics.residentBytes > 1_048_576)
        #expect(statistics.openFiles >= 3)
        #expect(statistics.maxFiles >= statistics.openFiles)
        #expect(statistics.startSecondsSince1970 > 1_600_000_000)
    }

    @Test("members: their series come and go with them, labelled by id in hexadecimal")
    func peers() {
        let metrics = make()
        #expect(!lines(metrics).contains { $0.hasPrefix("etcd_network_peer_sent_bytes_total{") })
        metrics.peers.update([0xab, 0x1])
        metrics.peers.counts(of: 0xab).sentBytes.increment(by: 7)
        metrics.peers.counts(of: 0xab).roundTripSeconds.observe(nanoseconds: 150_000)
        metrics.peers.counts(of: 0x1).snapshotsSent.began()
        metrics.peers.counts(of: 0x1).snapshotsSent.ended(isComplete: true, nanoseconds: 1)
        let shown = lines(metrics)
        for line in [
            "etcd_network_peer_sent_bytes_total{To=\"ab\"} 7",
            "etcd_network_peer_sent_bytes_total{To=\"1\"} 0",
            "etcd_network_peer_round_trip_time_seconds_bucket{To=\"ab\",le=\"0.0001\"} 0",
            "etcd_network_peer_round_trip_time_seconds_bucket{To=\"ab\",le=\"0.0002\"} 1",
            "etcd_network_known_peers{Local=\"8e9e05c52164694d\",Remote=\"1\"} 1",
            "etcd_network_known_peers{Local=\"8e9e05c52164694d\",Remote=\"8e9e05c52164694d\"} 1",
            "etcd_server_snapshot_apply_in_progress_total 0",
            "etcd_network_snapshot_send_success{To=\"1\"} 1",
            "etcd_network_snapshot_send_inflights_total{To=\"1\"} 0",
        ] {
            #expect(shown.contains(line), "\(line)")
        }
        metrics.peers.update([0xab])
        #expect(!lines(metrics).contains { $0.contains("To=\"1\"") })
    }

    @Test("members: what is counted once a member is removed does not bring its series back")
    func removedPeer() {
        let metrics = make()
        metrics.peers.update([0xab, 0x1])
        metrics.peers.update([0xab])

        // Its connections close only now.
        metrics.peers.counts(of: 0x1).disconnects.increment()
        metrics.peers.counts(of: 0xab).disconnects.increment()

        let shown = lines(metrics).filter {
            $0.hasPrefix("etcd_network_disconnected_peers_total{")
        }
        #expect(
            shown == [
                "etcd_network_disconnected_peers_total{Local=\"8e9e05c52164694d\",Remote=\"ab\"} 1"
            ])
    }

    @Test("counters that clients can overflow wrap around without trapping")
    func wrapping() {
        let histogram = Histogram(.doubling(from: 1, count: 4), unit: .plain)
        let counter = Counter()
        let gauge = Gauge()
        for _ in 0..<3 {
            histogram.observe(UInt64.max)
            counter.increment(by: .max)
            gauge.add(.max)
        }
        #expect(histogram.snapshot().cumulative.last == 3)
        #expect(counter.value == UInt64.max - 2)
        #expect(gauge.value == Double(Int64.max - 2))
    }

    @Test("labels that clients choose: beyond a bound they share one series")
    func labelled() {
        let counter = LabeledCounter(["version"])
        for number in 0..<200 { counter.counter(["v\(number)"]).increment() }
        #expect(counter.series.count == LabeledCounter.seriesMax + 1)
        let other = counter.series.first { $0.labels.text == "version=\"other\"" }
        guard case .counter(let shared)? = other?.source else {
            Issue.record("no series for the others")
            return
        }
        #expect(shared.value == UInt64(200 - LabeledCounter.seriesMax))
    }
}

/// A clock that advances on each read.
private final class SteppingClock: Sendable {
    private let time = Atomic<UInt64>(0)
    private let step: UInt64

    init(_ step: UInt64) {
        self.step = step
    }

    func look() -> UInt64 { time.wrappingAdd(step, ordering: .relaxed).newValue }
}
