// MemoryMetrics.swift: the metrics of the memory budget.
// Belongs here: their names and sources. Never here: accounting (ClientMemory.swift).

internal import Calls
internal import Member

struct MemoryMetrics: Sendable {
    private let limitBytes: Gauge
    private let clientLimitBytes: Gauge
    private let clientBytes: Gauge
    private let shortages = LabeledCounter(["cause"])

    init(_ registry: inout MetricRegistry) {
        limitBytes = registry.gauge(
            "martlet_memory_limit_bytes", "The memory limit from which the budget is derived.")
        clientLimitBytes = registry.gauge(
            "martlet_memory_client_limit_bytes", "The clients' share of the memory limit.")
        clientBytes = registry.gauge(
            "martlet_memory_client_bytes", "The memory that is charged to clients.")
        registry.add(
            "martlet_memory_shortages_total",
            "Calls and connections canceled, refused or queued by the memory budget.",
            shortages)
    }

    func bind(_ budget: MemoryBudget, _ clients: ClientMemory) {
        limitBytes.set(Int64(budget.limitBytes))
        clientLimitBytes.set(Int64(clients.capacity))
        clientBytes.bind { Double(max(0, clients.usedBytes)) }
        for shortage in MemoryShortage.allCases {
            shortages.counter([shortage.name]).bind { UInt64(clients.count(of: shortage)) }
        }
    }
}
