// RequestRouter+Access.swift: checks incoming calls against their methods' access rules; queues those whose token
// is not known yet. Belongs here: when a call is checked, and which calls wait. Never here: the table
// (AccessTable.swift), authentication (Auth/LoopAuth.swift). Source: Rules.md A4-A9, W20; Architecture.md,
// "Authentication and authorization".
//
//   call --(token's login not applied yet)--> waits for a read index, in order --> dispatched again
//     \--> onArrival: checked here    onReading: by the read itself    onExecution: by the leader

internal import Calls
internal import Etcd
internal import Member

/// Calls whose token may belong to a login that this member has not applied yet, with their queued messages.
struct WaitingCalls {
    private struct Waiting {
        let call: any ServiceCall
        let method: Method
        var messages: [[UInt8]]
    }

    private var calls: [Waiting] = []
    /// The total cost of the queued messages, limited by `AuthLimits.waitingBytesMax`.
    private let size: QueueShare

    init(_ memory: MemoryAccount) { size = QueueShare(of: .unknownTokenBytes, in: memory) }

    var isEmpty: Bool { calls.isEmpty }
    var count: Int { calls.count }

    func contains(_ call: any ServiceCall) -> Bool {
        calls.contains { $0.call === call }
    }

    /// Queues a message behind the call's earlier messages.
    ///
    /// - Throws: if the queue is full. It needs a limit because anyone can send an unknown token.
    mutating func add(
        _ message: [UInt8], of call: any ServiceCall, _ method: Method
    ) throws(CallFailure) {
        let index = calls.firstIndex { $0.call === call }
        if index == nil {
            // The transport does not report canceled unary calls, so remove them here.
            for closed in calls where !closed.call.isOpen { forget(closed.call) }
        }
        let count = index.map { calls[$0].messages.count } ?? calls.count
        let cost = Self.cost(of: message)
        guard count < AuthLimits.waitingMessagesMax,
            size.total + cost <= AuthLimits.waitingBytesMax
        else { throw CallFailure(.tooManyRequests) }
        size.own += cost
        if let index {
            calls[index].messages.append(message)
        } else {
            calls.append(Waiting(call: call, method: method, messages: [message]))
        }
    }

    /// Removes a call, and returns its queued messages.
    mutating func take(_ call: any ServiceCall) -> (method: Method, messages: [[UInt8]])? {
        guard let index = calls.firstIndex(where: { $0.call === call }) else { return nil }
        let found = calls.remove(at: index)
        size.own -= found.messages.reduce(0) { $0 + Self.cost(of: $1) }
        return (found.method, found.messages)
    }

    mutating func forget(_ call: any ServiceCall) {
        if !calls.isEmpty { _ = take(call) }
    }

    /// Traps if `size` has leaked.
    func checkInvariants() {
        precondition(!calls.isEmpty || size.own == 0, "\(size.own) bytes of no call wait")
    }

    private static func cost(of message: [UInt8]) -> Int {
        message.count + AuthLimits.waitingMessageCost
    }
}

extension RequestRouter {
    /// Checks a message while auth is enabled; returns false if it was queued until its token is known.
    func admit(
        _ call: any ServiceCall, _ method: Method, _ message: [UInt8], mayWait: Bool
    ) throws(CallFailure) -> Bool {
        let rule = method.access
        guard rule.requirement != .nothing else { return true }
        if !waiting.isEmpty, waiting.contains(call) {
            try waiting.add(message, of: call, method)
            return false
        }
        let caller: Caller?
        switch try authenticate(of: call, method) {
        case .anonymous: caller = nil
        case .caller(let known): caller = known
        case .pending where !mayWait:
            guard method == .watch else { throw CallFailure(.invalidAuthToken) }
            caller = nil
        case .pending:
            // If this member cannot catch up, the wait below fails with "no leader", and clients drop their watches.
            if method == .watch, context.status.appends.isStalled { throw CallFailure(.stopped) }
            try waiting.add(message, of: call, method)
            call.pauseReceiving()
            try replicaClient.whenLinearizable(call) { () throws(CallFailure) in
                try self.resume(call)
            }
            return false
        }
        if rule.stage != .onReading, rule.stage != .onExecution {
            try auth.check(method, caller)
        }
        return true
    }

    // Identifies the caller. A watch stream with a bad token counts as anonymous instead of failing: the stream stays
    // open, and each watch on it is refused in a watch response (Rules.md W20).
    private func authenticate(
        of call: any ServiceCall, _ method: Method
    ) throws(CallFailure) -> LoopAuth.Authentication {
        do throws(CallFailure) {
            return try auth.authenticate(call.credentials)
        } catch {
            guard method == .watch else { throw error }
            return .anonymous
        }
    }

    /// Dispatches the queued messages of a call; a token that is still unknown after the read index is invalid.
    private func resume(_ call: any ServiceCall) throws(CallFailure) {
        guard let (method, messages) = waiting.take(call) else { return }
        call.resumeReceiving()
        for message in messages where call.isOpen {
            try dispatch(call, method, message, mayWait: false)
            if !call.isOpen { call.work = .none }
        }
        // A half-closed stream may have stayed open only for these messages.
        finishIfDone(call.work)
    }
}
