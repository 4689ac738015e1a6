// EtcdReportTests.swift: the health report that `martlet status` derives from an etcd's metrics.
// Belongs here: reading the metrics. Never here: findings (DiagnosisTests.swift).

import Testing

@testable import Commands
@testable import Diagnostics
@testable import Etcd

@Suite struct EtcdReportTests {
    @Test func anFsyncBelowAMicrosecondIsKnown() {
        var etcd = EtcdReport(.empty)
        etcd.add(
            metrics: """
                etcd_server_quota_backend_bytes 2.147483648e+09
                etcd_disk_wal_fsync_duration_seconds_sum 4.453e-06
                etcd_disk_wal_fsync_duration_seconds_count 5
                """)
        #expect(etcd.report.fsyncMicroseconds == 1)
    }
}
