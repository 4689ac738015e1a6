// RestartMetrics.swift: the number of reasons why this member would not come back from a restart.
// Belongs here: the metric. Never here: the checks (Status/Restart).

internal import Diagnostics
internal import Synchronization

final class RestartMetrics: Sendable {
    private let checker = Mutex<RestartChecker?>(nil)

    func bind(_ source: RestartChecker) { checker.withLock { $0 = source } }

    func register(_ registry: inout MetricRegistry) {
        var family = MetricFamily(
            name: "martlet_restart_problems",
            help: "Problems that the last restart check found, by cause.", kind: .gauge, series: [])
        family.dynamic = { [self] in
            let report = checker.withLock { $0 }?.latest ?? .empty
            var counts = RestartProblem.Cause.allCases.map { cause in
                (cause.rawValue, report.problems.count { $0.cause == cause.rawValue })
            }
            counts.append(("connection", report.connections.count { $0.hiddenFailure != nil }))
            return counts.map { cause, count in
                (MetricLabels([("cause", cause)]), .computed { Double(count) })
            }
        }
        registry.add(family)
    }
}
