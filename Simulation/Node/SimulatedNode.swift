// SimulatedNode.swift: one simulated machine with its disk, clock and running process.
// Belongs here: what outlives a process. Never here: the process (MemberProcess.swift), faults (Faults/).

import Raft
import Storage

@testable import Member

final class SimulatedNode {
    /// The index in `World.nodes`.
    let machine: Int
    let disk: SimulatedDisk
    var clock: NodeClock
    var identity: Identity
    /// The cluster's initial members; empty on a machine that joined later or migrated from etcd.
    var initialMembers: [MemberRow]
    /// The members that this machine was told about when it joined, or that its etcd data lists.
    var peers: [MemberRow]
    /// The member process; nil while it is down.
    var process: MemberProcess?
    /// Runs instead of `process` until the etcd data has been migrated.
    var migration: MigrationAgent?
    /// Runs instead of `process` while the machine searches for a cluster; `searchCount` counts its starts.
    var searchAgent: ClusterSearchAgent?
    var searchCount = 0
    var pausedUntil = Moment.zero
    /// Extra latency for each turn of the process.
    var turnMicroseconds: UInt64 = 0
    /// Events that arrived while the process was paused, in arrival order.
    var parked: [() -> Void] = []
    var starts = 0
    /// Whether the machine is permanently out of service, for example because its member was removed or is corrupt.
    ///
    /// With automatic membership, a machine is also retired by a scale-down, and a later scale-up starts it again.
    var isRetired = false
    /// Whether the disk was lost and the cluster has not yet assigned a new identity.
    var isWiped = false
    /// Whether the machine has requested a new identity, and starts once it arrives.
    var awaitsIdentity = false
    /// Whether the database file may be partly written.
    ///
    /// An interrupted checkpoint or startup (which may install a snapshot) sets this, and the next completed checkpoint
    /// clears it.
    var isFileTorn = false
    /// Whether the machine's address differs from its address in the member table.
    var isRelocated = false
    /// Whether the process compares its advertised URL with its own row in the member table, as a real process does.
    ///
    /// With this check, a relocated machine acts as a clone of the member at another address. Without it, the machine
    /// acts as a member that has moved, and whose peers have not yet applied the new URL.
    var isClone = false
    /// Whether every start inspects the data files, as in production; otherwise only a superseded machine does so.
    var inspectsFiles = false
    /// Why the last start was refused; nil if it succeeded.
    var refusal: StartRefusal?
    /// The number of `logWentBackwards` events that this machine's processes have reported.
    var regressionsSeen = 0
    /// Whether the disk shows that the member has taken part in the cluster.
    ///
    /// An initial member that has not must wait for its peers' confirmation before it votes.
    var hasParticipated = false
    /// Whether automatic restarts are disabled.
    var isHeldDown = false
    /// When a Raft message to or from this machine last met a blocked, clogged or filtered link.
    var lastLinkFault: Moment?

    init(
        machine: Int, disk: SimulatedDisk, clock: NodeClock, identity: Identity,
        initialMembers: [MemberRow], peers: [MemberRow]
    ) {
        self.machine = machine
        self.disk = disk
        self.clock = clock
        self.identity = identity
        self.initialMembers = initialMembers
        self.peers = peers
    }

    /// The running process, if it has this number.
    func running(_ number: Int) -> MemberProcess? {
        guard let process, process.number == number else { return nil }
        return process
    }

    /// Whether the data directory has a marker file that prevents startup (StartDecision.swift).
    var isSuperseded: Bool {
        !disk.files { $0.hasSuffix("/SUPERSEDED") || $0.hasSuffix("/DIVERGED") }.isEmpty
    }

    /// Whether the machine is not paused, even if it has no process.
    func isRunning(at now: Moment) -> Bool { pausedUntil <= now }

    /// Whether the machine has a process and is not paused.
    func isAwake(at now: Moment) -> Bool { process != nil && isRunning(at: now) }

    /// Whether corruption of these files justifies a refusal to start.
    ///
    /// Corruption in any file but the database does. Corrupt database pages are repaired from peers instead, except
    /// after an interrupted checkpoint, when recovery cannot tell them from torn writes.
    func mayRefuseToStart(_ corruptFiles: [String]) -> Bool {
        corruptFiles.contains { !$0.hasSuffix("/db") } || isFileTorn && !corruptFiles.isEmpty
    }

    var name: String { "n\(machine)" }
    /// The member's name; a pod name with automatic membership (MembershipOperator.swift).
    lazy var memberName = name

    static func peerURL(_ machine: Int) -> String { "http://127.0.0.1:\(2380 + machine)" }

    /// The current peer URL, which the machine advertises in handshakes.
    var peerURL: String {
        isRelocated ? "http://127.0.0.1:\(3380 + machine)" : Self.peerURL(machine)
    }

    /// The index of the machine that a peer URL points to.
    static func machine(ofURL url: String) -> Int? {
        guard let colon = url.lastIndex(of: ":"), let port = Int(url[url.index(after: colon)...])
        else { return nil }
        return port - 2380
    }

    var ownRow: MemberRow {
        MemberRow(
            id: identity.member.rawValue, name: memberName, peerURLs: [Self.peerURL(machine)],
            clientURLs: ["http://127.0.0.1:\(12380 + machine)"], role: .voter)
    }
}
