// EtcdReport.swift: builds a report for a member that cannot send one: etcd, or an older release of Martlet.
// Belongs here: interpreting Status, MemberList and /metrics. Never here: connections (ClusterPoll.swift).
// Source: etcd's rpc.proto and its metrics.

internal import Diagnostics
internal import Etcd
internal import Host
internal import Machine
internal import Transport

struct EtcdReport {
    /// With no history to compare against, a member counts as lagging if it is more than this many entries behind.
    private static let lagMax: UInt64 = 5000
    /// The /metrics request times out this long before the deadline, so that the rest of the report arrives in time.
    private static let marginNanoseconds: UInt64 = 100_000_000

    private(set) var report: MemberReport

    init(_ status: StatusResponse) {
        report = MemberReport(id: status.header.memberID, clusterID: status.header.clusterID)
        report.set(.partial)
        report.release = "etcd \(status.version)"
        report.time = WallClock.nanosecondsSince1970 / 1_000_000
        report.term = status.raftTerm
        report.leader = status.leader
        report.revision = status.header.revision
        report.lastTerm = status.raftTerm
        report.lastIndex = status.raftIndex
        report.committed = status.raftIndex
        report.applied = status.raftAppliedIndex
        report.earlierCommitted = status.raftIndex - min(status.raftIndex, Self.lagMax)
        report.databaseBytes = status.dbSize
        report.bytesInUse = status.dbSizeInUse
        report.alarms = ["NOSPACE", "CORRUPT"].filter { name in
            // etcd lists an alarm in protobuf's text format, such as `memberID:1 alarm:NOSPACE`.
            status.errors.contains { $0.split { $0 == ":" || $0.isWhitespace }.last == name[...] }
        }
    }

    mutating func add(_ list: BootstrapResponse) { report.members = list.members }

    /// Adds the certificate of the client port.
    mutating func add(_ certificate: Certificate?, at url: EndpointURL) {
        report.certificates =
            certificate.map { [CertificateReport($0, use: "server", file: "at \(url)", urls: [])] }
            ?? []
    }

    /// Adds the values from /metrics, if the client port serves them in time.
    mutating func addMetrics(from target: ClientTarget, until deadline: UInt64) {
        let texts = Parallel.map([target], until: deadline - Self.marginNanoseconds) {
            target -> String in
            do throws(ClientError) {
                return String(
                    decoding: try HTTPClient.request(target, "GET", "/metrics").body, as: UTF8.self)
            } catch {
                return ""
            }
        }
        add(metrics: texts[0] ?? "")
    }

    /// Adds metrics in Prometheus text format; latencies are means since the member started.
    mutating func add(metrics text: String) {
        let series = text.split(separator: "\n").compactMap {
            line -> (key: Substring, value: Double)? in
            guard !line.hasPrefix("#"), !line.hasPrefix("grpc_"),
                let space = line.lastIndex(of: " "),
                let value = Double(line[space...].dropFirst()), abs(value) < 1e18
            else { return nil }
            return (line[..<space], value)
        }
        func value(_ name: String, _ label: String = "") -> Double? {
            series.first {
                $0.key.prefix { $0 != "{" } == name && (label.isEmpty || $0.key.contains(label))
            }?.value
        }
        func meanMicroseconds(_ name: String, _ label: String = "") -> Int64 {
            guard let sum = value("\(name)_sum", label), let count = value("\(name)_count", label),
                count >= 1
            else {
                return 0
            }
            // Rounded up, because 0 means unknown, and an fsync in memory can take less than a microsecond.
            return Int64((min(max(sum / count, 0), 1e6) * 1e6).rounded(.up))
        }
        if let build = series.first(where: { $0.key.hasPrefix("martlet_build_info{") })?.key {
            report.release = String(build.split(separator: "\"").dropFirst().first ?? "")
        }
        guard let quota = value("etcd_server_quota_backend_bytes") else { return }
        report.quotaBytes = Int64(quota)
        report.compactedRevision = Int64(max(0, value("etcd_debugging_mvcc_compact_revision") ?? 0))
        report.lastCompaction = Int64(value("etcd_debugging_mvcc_db_compaction_last") ?? 0)
        report.lastBackup = Int64(value("martlet_backup_last_success_timestamp_seconds") ?? 0)
        report.uptimeSeconds =
            value("process_start_time_seconds").map { report.time / 1000 - Int64($0) } ?? 0
        report.fsyncMicroseconds = meanMicroseconds("etcd_disk_wal_fsync_duration_seconds")
        report.links = report.members.filter { $0.id != report.id }.map { member in
            let id = member.id.idText
            var link = LinkReport(member: member.id)
            link.isConnected = value("etcd_network_active_peers", "Remote=\"\(id)\"") == 1
            link.roundTripMicroseconds = meanMicroseconds(
                "etcd_network_peer_round_trip_time_seconds", "To=\"\(id)\"")
            return link
        }
    }
}
