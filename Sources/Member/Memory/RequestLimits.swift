// RequestLimits.swift: limits for requests that are small but can cost a lot, such as the deletion of a large range.
// Belongs here: the limits, and their reduction for a retry. Never here: enforcing them (Executor).
// Source: Compatibility.md, "Limits"; Memory.md, "Retries".

/// What one request may delete and return, and how long it may take.
struct RequestLimits {
    var deletionsMax: Int
    /// The maximum total size of the deleted keys, counting `rowBytes` extra for each.
    var deletedBytesMax: Int
    var responseBytesMax: Int
    var processorMilliseconds = ProcessorAllowance.requestMilliseconds

    /// The size of a deleted key's row, not counting the key itself.
    static let rowBytes = 24

    init(_ budget: MemoryBudget, changesMax: Int) {
        deletionsMax = min(changesMax, budget.changesPerRequestMax)
        deletedBytesMax = min(
            budget.batchPageBytes / 2,
            ReplicaLimits.deletedKeyBytesMax + Self.rowBytes * deletionsMax)
        responseBytesMax = budget.messageBytes
    }

    /// The limits for a request that may have crashed the previous leader: about the cost of one large put.
    var forRetry: RequestLimits {
        var limits = self
        limits.deletionsMax = min(deletionsMax, 1000)
        limits.deletedBytesMax = min(deletedBytesMax, 2 << 20)
        limits.responseBytesMax = min(responseBytesMax, 2 << 20)
        limits.processorMilliseconds = 100
        return limits
    }
}
