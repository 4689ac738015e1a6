// Executor+V2.swift: commands of API v2 among the requests of a batch.
// Belongs here: what they have in common with all other writes. Never here: the tree (V2Tree.swift).

internal import Etcd
internal import Storage

extension Executor {
    /// Carries out a command; one that the tree refuses has an answer too, which names the reason.
    ///
    /// The member that was asked may not know yet that calls are checked.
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
            try v2.run(command, now: now).encoded()
        }
    }
}
