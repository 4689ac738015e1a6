// NodeMemory.swift: the memory budget of one running member, with its accounting and its reports.
// Belongs here: putting them together. Never here: the shares (MemoryBudget.swift), measuring (MemoryMonitor.swift).

internal import Calls
internal import Logging
internal import Member
internal import Settings

struct NodeMemory: Sendable {
    let budget: MemoryBudget
    let clients: ClientMemory
    let shortages: ShortageLog

    init(_ configuration: Configuration, logger: Logger) {
        budget = configuration.memoryBudget
        let shortages = ShortageLog(budget, logger: logger)
        self.shortages = shortages
        clients = ClientMemory(capacity: budget.clientBytes) {
            shortages.note($0, client: $1, limit: $2)
        }
        MemoryMonitor.configureAllocator(for: budget)
        guard configuration.requestBytesMax < configuration.maxRequestBytes else { return }
        logger.warning(
            "the memory limit is too small for --max-request-bytes: larger requests than the maximum are refused",
            metadata: [
                "limit": "\(budget.limitBytes)", "maximum": "\(configuration.requestBytesMax)",
            ])
    }
}
