// CARecord+HostKeys.swift: how hosts replace the keys by which the cluster knows them.
// Belongs here: the steps of a host, and what its reports change. Never here: files (CAFolder.swift).
//
// 1. A host stores a new key beside its present one, and offers it. The record lists it as the successor.
// 2. All hosts report that their copies of the record have that successor.
// 3. The host uses the new key, and reports that. The record drops the old one.
//
// Invariant: every host's copy knows the key that each host uses, so any of them can seed a restored cluster. A member
// of an older release never takes step 2, so no key changes until all are upgraded.

package import Etcd

/// A key that a host has stored, but does not use yet.
package struct NextKey: Equatable {
    package let pin: String
    /// The `CARecord.keyRound` for which it was made.
    package let round: UInt64

    package init(pin: String, round: UInt64) {
        self.pin = pin
        self.round = round
    }
}

/// What a host has to do with its keys.
package enum KeyStep: Equatable {
    case none
    /// Store a new `NextKey`.
    case create
    /// Make the `NextKey` its key.
    case adopt
    /// The record has neither of its keys, or has a successor that it did not make.
    case stranger
}

extension CARecord {
    mutating func beginKeyRound(now: Int64) { keyRound = max(keyRound + 1, UInt64(clamping: now)) }

    package func step(withKey current: String, next: NextKey?) -> KeyStep {
        guard let host = host(withKey: current) ?? host(withKey: next?.pin) else {
            return .stranger
        }
        if let next, host.has(key: next.pin) {
            #if SIMULATION
                if CABug.successorNotAwaited.isPlanted { return .adopt }
            #endif
            let isKnown = host.pin == next.pin || hosts.allSatisfy { $0.knows.contains(next.pin) }
            return isKnown ? .adopt : .none
        }
        guard host.successor.isEmpty else { return host.successor == current ? .none : .stranger }
        return host.keyRound < keyRound && next?.round != keyRound ? .create : .none
    }

    /// What a host reports once it has stored this record, and has the keys of its CAs.
    package func report(
        of name: String, withKey current: String, next: NextKey?, administrators: [String]
    ) -> Host {
        .with {
            $0.name = name
            $0.pin = current
            $0.administrators = administrators
            $0.holds = authorities.map(\.pin)
            $0.issuer = memberIssuer?.pin ?? ""
            $0.successor = next?.pin ?? ""
            $0.keyRound = next?.round ?? 0
            $0.knows = hosts.map(\.successor).filter { !$0.isEmpty }
        }
    }

    package func hosts(after report: Host) -> [Host] {
        hosts.map { recorded in
            guard recorded.has(key: report.pin) else { return recorded }
            var host = recorded
            host.name = report.name
            host.holds = report.holds
            host.issuer = report.issuer
            host.knows = report.knows
            host.administrators = report.administrators
            if report.pin == host.successor {
                host.pin = report.pin
                host.successor = ""
            } else if host.successor.isEmpty, host.keyRound < keyRound, report.keyRound == keyRound,
                !report.successor.isEmpty, self.host(withKey: report.successor) == nil
            {
                host.successor = report.successor
                host.keyRound = keyRound
            }
            return host
        }
    }

    /// The hosts that a key from before the last `replaceKeys` still identifies.
    package var hostsWithOldKeys: [Host] {
        #if SIMULATION
            if CABug.keysNotAwaited.isPlanted { return [] }
        #endif
        return hosts.filter { $0.keyRound < keyRound || !$0.successor.isEmpty }
    }

    /// The names of the hosts that hold up the replacement; one that is down keeps all others from their last step.
    var hostsAwaitedForKeys: [String] {
        let late = hostsWithOldKeys
        guard !late.isEmpty else { return [] }
        let successors = late.map(\.successor).filter { !$0.isEmpty }
        let silent = hosts.filter {
            $0.keyRound < keyRound && $0.successor.isEmpty
                || !successors.allSatisfy($0.knows.contains)
        }
        return (silent.isEmpty ? late : silent).map(\.name)
    }
}
