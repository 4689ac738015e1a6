// ConnectionLoad+KeepAlive.swift: limits the keepalives of one connection, over all its streams.
// Belongs here: the limits. Never here: submitting a keepalive (LeaseService.swift).
// Why: with limits per stream only, a connection with many streams would delay and end those of other clients.

internal import Calls

extension ConnectionLoad {
    private static let submittedMax = 2000
    /// A submitted keepalive takes a hundred times the memory of a postponed one.
    private static let submittedWhileShortMax = 64
    /// A connection with more postponed keepalives is the first to be refused.
    private static let modestPostponedMax = 1 << 16

    func maySubmitKeepAlive(with memory: MemoryAccount) -> Bool {
        guard submittedKeepAlives >= Self.submittedWhileShortMax else {
            return memory.admits(response: 0)
        }
        return submittedKeepAlives < Self.submittedMax && !memory.isShort
    }

    func mayPostponeKeepAlive(with memory: MemoryAccount) -> Bool {
        postponedKeepAlives < Self.modestPostponedMax
            ? memory.admits(request: 0, isModest: true) : !memory.isShort
    }
}
