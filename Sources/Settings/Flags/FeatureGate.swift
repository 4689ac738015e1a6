// FeatureGate.swift: the gates of --feature-gates, as etcd 3.6 and later accept them; none has an effect.
// Belongs here: their names and syntax. Never here: the flags (FlagTable+Operation.swift).

internal import Etcd

enum FeatureGate: String, CaseIterable {
    case stopGRPCServiceOnDefrag = "StopGRPCServiceOnDefrag"
    case initialCorruptCheck = "InitialCorruptCheck"
    case compactHashCheck = "CompactHashCheck"
    case txnModeWriteWithSharedBuffer = "TxnModeWriteWithSharedBuffer"
    case leaseCheckpoint = "LeaseCheckpoint"
    case leaseCheckpointPersist = "LeaseCheckpointPersist"
    case setMemberLocalAddr = "SetMemberLocalAddr"
    case fastLeaseKeepAlive = "FastLeaseKeepAlive"
    case priorityRequest = "PriorityRequest"

    /// Checks a list such as "Name=true,Other=false"; AllAlpha and AllBeta are accepted too.
    static func validate(_ text: String) throws(ValueError) {
        for item in text.split(separator: ",") {
            let (name, value) = String(item.drop { $0 == " " }).splitOnce(at: "=")
            guard let value, FlagValue.boolean(value) != nil else {
                throw ValueError(expected: "a list such as InitialCorruptCheck=true,Other=false")
            }
            guard Self(rawValue: name) != nil || name == "AllAlpha" || name == "AllBeta" else {
                let names = allCases.map(\.rawValue).joined(separator: ", ")
                throw ValueError(expected: "known gates (\(names))")
            }
        }
    }
}
