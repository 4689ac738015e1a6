// Executor+V2.swift: executes API v2 commands as part of a batch.
// Belongs here: the checks shared with other writes. Never here: the tree (V2Tree.swift).

internal import Etcd
internal import Storage
internal import V2Store

extension Executor {
    /// Executes a command and returns its encoded response, which may be an API v2 error.
    ///
    /// Permissions are checked again here: the member that received the request may not have known that auth is on.
    func run(_ command: V2Command, by principal: Principal) throws(RequestFailure) -> [UInt8] {
        if command.action != .expire, !command.isRegistration {
            if auth.isEnabled {
                try refusing { () throws(EtcdError) in try auth.checkRoot(principal.caller) }
            } else if let refusal = try storing({ () throws(StorageError) in
                try v2.refusal(of: command)
            }) {
                return refusal.encoded()
            }
        }
        switch command.action {
        case .put, .post:
            try admit(cost: Int64(command.path.count + command.value.count))
        case .delete, .expire: try refuseIfCorrupt()
        }
        v2.removalsMax = limits.deletionsMax
        let now = now
        return try storing { () throws(StorageError) in
            try v2.run(command, now: now, isForwarded: respondingMember != identity.member)
                .encoded()
        }
    }
}
