// CallRunnerTests.swift: what is counted of calls.
// Belongs here: Runtime/CallRunner.swift alone. Never here: the page of metrics (MetricsTests.swift).

import Logging
import Testing
import Transport

@testable import Calls
@testable import Etcd
@testable import Member
@testable import MemberTestSupport
@testable import Server
@testable import Services
@testable import Settings

@Suite struct CallRunnerTests {
    private let metrics = Metrics(
        identity: MetricIdentity(memberID: 1, serverVersion: "", clusterVersion: ""),
        methods: MetricMethod.standard, level: .basic)

    private func runner(_ rig: RouterRig) -> CallRunner {
        let observer = ObserverSettings(
            logger: Logger(label: "test"), failedLogins: metrics.server.failedLogins)
        return CallRunner(
            router: rig.router, metrics: metrics, observer: CallObserver(observer) { _ in nil })
    }

    // Without this, each text that anybody sends is kept and shown, however long, before any login.
    @Test("client versions: invalid or overlong ones are counted as 'other'")
    func releases() throws {
        let rig = try RouterRig()
        let calls = runner(rig)
        let odd = [String(repeating: "9", count: 17), "3.5\"", "3 5", "3.é"]
        for release in odd + ["3.5", "3.6.0-alpha.0"] {
            var metadata = CallMetadata()
            metadata.clientAPIVersion = release
            calls.start(CountedCall(), .range, metadata: metadata)
        }
        func count(_ release: String) -> UInt64 {
            metrics.server.clientRequests.counter([release, "unary"]).value
        }
        #expect([count("other"), count("3.5"), count("3.6.0-alpha.0")] == [4, 1, 1])
        // Both kinds of calls of these three, and of clients that report no release.
        #expect(metrics.server.clientRequests.series.count == 2 * 4)
    }

    @Test("lease: a time to live that is refused is not counted, however long")
    func timeToLive() throws {
        let rig = try RouterRig()
        let calls = runner(rig)
        for ttl in [.max, .max, .max, Executor.leaseTTLMax + 1, 60] as [Int64] {
            let call = CountedCall()
            calls.start(call, .leaseGrant, metadata: CallMetadata())
            calls.receive(call, .leaseGrant, LeaseGrantRequest(ttl: ttl).encoded())
        }
        rig.settle()
        let counted = metrics.lease.ttlSeconds.snapshot()
        #expect(counted.cumulative.last == 1)
        #expect(counted.sum == 60)
    }
}
