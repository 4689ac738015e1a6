// FeatureGate.swift: the gates of --feature-gates, as etcd 3.6 and later accept them.
// Belongs here: their names, syntax and effect. Never here: the flags (FlagTable+Operation.swift).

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

    /// Reads a list such as "Name=true,Other=false"; AllAlpha and AllBeta are accepted too.
    static func values(in text: String) throws(ValueError) -> [String: Bool] {
        var values: [String: Bool] = [:]
        for item in text.split(separator: ",") {
            let (name, value) = String(item.drop { $0 == " " }).splitOnce(at: "=")
            guard let value = value.flatMap(FlagValue.boolean) else {
                throw ValueError(expected: "a list such as InitialCorruptCheck=true,Other=false")
            }
            guard Self(rawValue: name) != nil || name == "AllAlpha" || name == "AllBeta" else {
                let names = allCases.map(\.rawValue).joined(separator: ", ")
                throw ValueError(expected: "known gates (\(names))")
            }
            values[name] = value
        }
        return values
    }
}

extension Configuration {
    /// The address that SetMemberLocalAddr makes the source of peer connections, as in etcd's `InferLocalAddr`.
    package var peerSourceAddress: String? {
        guard setsMemberLocalAddress else { return nil }
        return initialAdvertisePeerURLs.first {
            IPAddressText.isAddress($0.host) && !$0.isLoopback
                && !["0.0.0.0", "::"].contains($0.host)
        }?.host
    }
}
