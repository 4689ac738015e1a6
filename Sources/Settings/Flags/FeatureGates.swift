// FeatureGates.swift: the gates of --feature-gates, as etcd 3.6 and later accept them.
// Belongs here: their names, defaults and syntax. Never here: the behavior that a gate controls.

internal import Etcd

package struct FeatureGates: Equatable, Sendable {
    enum Gate: String, Sendable, CaseIterable {
        case stopGRPCServiceOnDefrag = "StopGRPCServiceOnDefrag"
        case initialCorruptCheck = "InitialCorruptCheck"
        case compactHashCheck = "CompactHashCheck"
        case txnModeWriteWithSharedBuffer = "TxnModeWriteWithSharedBuffer"
        case leaseCheckpoint = "LeaseCheckpoint"
        case leaseCheckpointPersist = "LeaseCheckpointPersist"
        case setMemberLocalAddr = "SetMemberLocalAddr"
        case fastLeaseKeepAlive = "FastLeaseKeepAlive"
        case priorityRequest = "PriorityRequest"

        /// The gate's default; in Martlet, lease checkpoints stay on even if their gates are turned off.
        var isOnByDefault: Bool {
            switch self {
            case .txnModeWriteWithSharedBuffer, .fastLeaseKeepAlive, .leaseCheckpoint,
                .leaseCheckpointPersist:
                true
            case .stopGRPCServiceOnDefrag, .initialCorruptCheck, .compactHashCheck,
                .setMemberLocalAddr, .priorityRequest:
                false
            }
        }
    }

    private var changed: [Gate: Bool] = [:]

    func isOn(_ gate: Gate) -> Bool { changed[gate] ?? gate.isOnByDefault }

    mutating func set(_ gate: Gate, to isOn: Bool) { changed[gate] = isOn }

    /// Applies "Name=true,Other=false"; AllAlpha and AllBeta are accepted but have no effect.
    mutating func apply(_ text: String) throws(ValueError) {
        for item in text.split(separator: ",") {
            let (name, value) = String(item.drop { $0 == " " }).splitOnce(at: "=")
            guard let value, let isOn = FlagValue.boolean(value) else {
                throw ValueError(expected: "a list such as InitialCorruptCheck=true,Other=false")
            }
            if let gate = Gate(rawValue: name) {
                changed[gate] = isOn
            } else if name != "AllAlpha", name != "AllBeta" {
                let names = Gate.allCases.map(\.rawValue).joined(separator: ", ")
                throw ValueError(expected: "known gates (\(names))")
            }
        }
    }
}
