// ServiceContext+Memory.swift: counts client requests against the memory budget, and reports those that do not fit.
// Belongs here: admission of a request. Never here: the thresholds (MemoryAccount.swift).

package import Calls
internal import Etcd
internal import Member
internal import Raft

extension ServiceContext {
    /// Charges a request's memory to its call, or throws if it does not fit.
    ///
    /// A tiny request is not charged, because the fixed charge for every call covers it.
    ///
    /// - Parameter isLongLived: whether the client decides how long the call lasts, as with a lock.
    func admit(_ call: any ServiceCall, bytes: Int, isLongLived: Bool = false) throws(CallFailure) {
        guard bytes > ClientMemory.tinyBytesMax else { return }
        let isLightlyLoaded = call.load?.isLightlyLoaded ?? true
        let fits =
            isLongLived
            ? memory.admits(longLived: bytes, isLightlyLoaded: isLightlyLoaded)
            : memory.admits(request: bytes, isLightlyLoaded: isLightlyLoaded)
        guard fits || call.isCleanup else { throw refusal(.requestRefused, of: call) }
        if let charge = call.charge {
            charge.bytes += bytes
        } else {
            call.charge = MemoryCharge(bytes, to: memory.shared, isLongLived: isLongLived)
        }
    }

    /// Charges an already admitted HTTP request until the returned charge is released; nil for a tiny request.
    package func charge(request bytes: Int) -> MemoryCharge? {
        bytes > ClientMemory.tinyBytesMax ? MemoryCharge(bytes, to: memory.shared) : nil
    }

    /// Charges a long-lived HTTP request, such as a watch, or throws if it does not fit; nil for a tiny request.
    package func charge(longLived bytes: Int, client: String) throws(CallFailure) -> MemoryCharge? {
        guard bytes > ClientMemory.tinyBytesMax else { return nil }
        guard memory.admits(longLived: bytes, isLightlyLoaded: false) else {
            memory.shared.record(.watchRefused, client: client)
            throw CallFailure(.tooManyRequests)
        }
        return MemoryCharge(bytes, to: memory.shared, isLongLived: true)
    }

    /// Whether a metrics or status response fits in memory; these have priority over reads, to help diagnose shortages.
    package func admits(report bytes: Int, client: String) -> Bool {
        if memory.admits(result: bytes) { return true }
        memory.shared.record(.requestRefused, client: client)
        return false
    }

    /// Records a memory shortage, and returns the error that etcd uses for an overloaded server.
    func refusal(_ shortage: MemoryShortage, of call: any ServiceCall) -> CallFailure {
        note(shortage, of: call)
        return CallFailure(.tooManyRequests)
    }

    func note(_ shortage: MemoryShortage, of call: any ServiceCall) {
        memory.shared.record(shortage, client: call.address)
    }

    /// Records a refusal by this member's replica or by the leader, if a limit caused it.
    func note(refusal: RPCStatus, of call: any ServiceCall) {
        guard let shortage = MemoryShortage(refusal) else { return }
        var limit = refusal.limit ?? ExceededLimit(impliedBy: refusal, of: identity.member.rawValue)
        if limit?.member == 0 { limit?.member = status.raft.leader?.rawValue ?? 0 }
        memory.shared.record(shortage, client: call.address, limit: limit)
    }
}

extension MemoryShortage {
    /// The shortage that an error from the replica indicates; nil if the error is unrelated to memory.
    init?(_ status: RPCStatus) {
        switch EtcdError(rawValue: status.message) {
        case .tooManyRequests: self = .requestRefused
        case .requestTooLarge, .responseTooLarge: self = .tooLarge
        case .responseDropped: self = .responseDropped
        default: return nil
        }
    }
}
