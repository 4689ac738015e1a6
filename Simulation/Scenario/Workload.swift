// Workload.swift: the client workloads of a scenario.
// Belongs here: plain data. Never here: the clients (Clients/).

/// One kind of client behavior and its parameters.
public struct Workload: Equatable, Sendable {
    /// The workload kinds; raw values are the keywords in scenario files.
    public enum Kind: String, CaseIterable, Sendable {
        /// Puts, gets, deletes and transactions over a few keys.
        case kv
        /// Watches that are resumed on any member.
        case watch
        /// Leases that are kept alive for a while and then left to expire.
        case lease
        /// Compactions slightly behind the newest revision or, with `ahead`, at a revision that is not written yet.
        case compact
        /// Users, and an administrator who grants and revokes their permissions.
        case auth
        /// Backups of the whole store; with `rpo`, continuous backup and restores from it.
        case backup
        /// Keys, lists and waits over API v2.
        case v2
    }

    /// The kind of client behavior.
    public var kind: Kind
    /// The named parameters; see `defaults`.
    public var options: [(name: String, value: UInt64)]

    /// Creates a workload with the default parameters.
    public init(_ kind: Kind) {
        self.kind = kind
        options = Self.defaults(kind)
    }

    /// Accesses a parameter by name; traps if this kind has no such parameter.
    public subscript(name: String) -> UInt64 {
        get {
            guard let found = options.first(where: { $0.name == name }) else {
                preconditionFailure("a workload of kind \(kind) has no \(name)")
            }
            return found.value
        }
        set {
            guard let position = options.firstIndex(where: { $0.name == name }) else {
                preconditionFailure("a workload of kind \(kind) has no \(name)")
            }
            options[position].value = newValue
        }
    }

    /// Returns the default parameters of a kind; times are in microseconds, sizes in bytes.
    static func defaults(_ kind: Kind) -> [(name: String, value: UInt64)] {
        switch kind {
        case .kv:
            [
                ("clients", 4), ("keys", 8), ("put", 40), ("get", 40), ("txn", 12), ("delete", 8),
                ("think", .milliseconds(20)), ("size", 0),
            ]
        case .watch: [("clients", 2), ("keys", 8), ("life", .seconds(5))]
        case .lease: [("clients", 2), ("ttl", 3), ("renewals", 3)]
        case .auth:
            [("users", 4), ("every", .milliseconds(200)), ("think", .milliseconds(20))]
        case .compact:
            [("every", .seconds(2)), ("behind", 50), ("ahead", 0), ("physical", 0), ("rewrite", 0)]
        case .backup: [("every", .seconds(2)), ("rpo", 0)]
        case .v2: [("clients", 3), ("keys", 4), ("ttl", 3), ("think", .milliseconds(50))]
        }
    }

    static func unit(of option: String) -> ScenarioUnit {
        switch option {
        case "think", "life", "every", "rpo": .time
        case "size": .size
        default: .count
        }
    }

    /// Returns the minimum value of an option and its spelling in a scenario file; nil if 0 is allowed.
    ///
    /// Below the minimum, a client would loop without advancing virtual time, or pick from an empty set.
    func minimum(_ option: String) -> (value: UInt64, text: String)? {
        switch (kind, option) {
        case (.compact, "every"), (.backup, "every"), (.watch, "life"), (.auth, "think"):
            (value: UInt64.milliseconds(1), text: "1ms")
        case (.auth, "users"), (.v2, "keys"), (.v2, "ttl"): (value: 1, text: "1")
        default: nil
        }
    }

    /// Whether all operation weights are 0.
    var isIdle: Bool {
        kind == .kv && ["put", "get", "txn", "delete"].allSatisfy { self[$0] == 0 }
    }

    /// Whether both workloads have the same kind and parameters.
    public static func == (left: Workload, right: Workload) -> Bool {
        left.kind == right.kind
            && left.options.elementsEqual(right.options) {
                $0.name == $1.name && $0.value == $1.value
            }
    }
}
