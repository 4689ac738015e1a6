// LoopContext+Memory.swift: charges the requests of clients, and reports what is refused for lack of memory.
// Belongs here: admission of a request. Never here: the thresholds (MemoryAccount.swift).

package import Calls
internal import Etcd
internal import Member

extension LoopContext {
    /// Charges a request to its call, or refuses it; the charge for the call covers a tiny one.
    ///
    /// - Parameter isLasting: whether the client decides how long the call lasts, as with a lock.
    func admit(_ call: any ServiceCall, bytes: Int, isLasting: Bool = false) throws(CallFailure) {
        guard bytes > ClientMemory.tinyBytesMax else { return }
        let isModest = call.load?.isModest ?? true
        let fits =
            isLasting
            ? memory.admits(lasting: bytes, isModest: isModest)
            : memory.admits(request: bytes, isModest: isModest)
        guard fits || call.isCleanup else { throw refusal(.requestRefused, of: call) }
        if let charge = call.charge {
            charge.bytes += bytes
        } else {
            call.charge = MemoryCharge(bytes, to: memory.memory, isLasting: isLasting)
        }
    }

    /// Charges an HTTP request that the transport has admitted and a handler keeps; nil if it is small.
    package func charge(request bytes: Int) -> MemoryCharge? {
        bytes > ClientMemory.tinyBytesMax ? MemoryCharge(bytes, to: memory.memory) : nil
    }

    /// Admits and charges an HTTP request whose client decides how long it lasts; nil if it is small.
    package func charge(lasting bytes: Int, client: String) throws(CallFailure) -> MemoryCharge? {
        guard bytes > ClientMemory.tinyBytesMax else { return nil }
        guard memory.admits(lasting: bytes, isModest: false) else {
            memory.memory.note(.watchRefused, client: client)
            throw CallFailure(.tooManyRequests)
        }
        return MemoryCharge(bytes, to: memory.memory, isLasting: true)
    }

    /// Whether metrics or a status report may be sent; they go before other reads, because they explain a shortage.
    package func admits(report bytes: Int, client: String) -> Bool {
        if memory.admits(result: bytes) { return true }
        memory.memory.note(.requestRefused, client: client)
        return false
    }

    /// Reports a shortage, and returns the error that etcd's clients know for an overloaded server.
    func refusal(_ shortage: MemoryShortage, of call: any ServiceCall) -> CallFailure {
        note(shortage, of: call)
        return CallFailure(.tooManyRequests)
    }

    func note(_ shortage: MemoryShortage, of call: any ServiceCall) {
        memory.memory.note(shortage, client: call.address)
    }
}

extension MemoryShortage {
    /// What a status of the replica stands for; nil if it has nothing to do with memory.
    init?(_ status: RPCStatus) {
        switch EtcdError(rawValue: status.message) {
        case .tooManyRequests: self = .requestRefused
        case .requestTooLarge, .answerTooLarge: self = .tooLarge
        case .responseDropped: self = .responseDropped
        default: return nil
        }
    }
}
