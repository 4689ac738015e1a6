// SimulatedNode.swift: one machine: its disk, its clock, and the process that runs on it, if one does.
// Belongs here: what outlives a process. Never here: the process (MemberProcess.swift), faults (Faults/).

import Storage

@testable import Member

/// A machine of the world.
final class SimulatedNode {
    /// Which machine it is, from 0.
    let machine: Int
    let disk: SimulatedDisk
    var clock: NodeClock
    /// Who it is in the cluster.
    var identity: Identity
    /// The members of the new cluster, on those that found it.
    var initialMembers: [MemberRow]
    /// Whom a joining member was told of.
    var peers: [MemberRow]
    /// The process; nil while it is down.
    var process: MemberProcess?
    /// What runs here in its place as long as the data is still etcd's.
    var migration: MigrationAgent?
    /// The same as long as it looks for a cluster, and how many such processes there were.
    var searchAgent: ClusterSearchAgent?
    var searchCount = 0
    /// The process does nothing before this.
    var pausedUntil = Moment.zero
    /// What each turn of the process takes more than usual.
    var turnMicroseconds: UInt64 = 0
    /// What came to the machine while the process was paused, in that order.
    var parked: [() -> Void] = []
    /// Processes that ran here.
    var starts = 0
    /// The member was removed from the cluster, or lost its disk: it never runs again as what it was.
    ///
    /// Where members organise themselves, the machine is not among those that are to run.
    var isRetired = false
    /// Its disk was lost, and the others have not given it a new identity yet.
    var isWiped = false
    /// It has asked them for one, and starts once it has it.
    var awaitsIdentity = false
    /// A process left the database file in the midst of a checkpoint, or one did that was starting, perhaps of
    /// a snapshot's installation; no checkpoint has been completed since.
    var isFileTorn = false
    /// It is at another address than the table of members has.
    var isRelocated = false
    /// It is elsewhere, and its process checks that URL against its table, as a real one does.
    ///
    /// Without this a machine that is elsewhere stands for a member whose update its own table has, and no other.
    var isClone = false
    /// Whether each start surveys its files, as a real one does; otherwise only a superseded machine's does.
    var inspectsFiles = false
    /// Why its last start was refused; nil if it was not.
    var refusal: StartRefusal?
    /// How often its processes have reported a log that went backwards.
    var regressionsSeen = 0
    /// Its disk shows that it took part in the cluster; a founder whose does not waits at its start to be confirmed.
    var hasParticipated = false
    /// The process is held back: nobody starts it again on its own.
    var isHeldDown = false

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

    /// The process with a number, if that is the one that runs.
    func running(_ number: Int) -> MemberProcess? {
        guard let process, process.number == number else { return nil }
        return process
    }

    /// Whether its directory has the marker on which a start is refused (StartDecision.swift).
    var isSuperseded: Bool { !disk.files { $0.hasSuffix("/SUPERSEDED") }.isEmpty }

    /// Whether a process would run, were there one.
    func isRunning(at now: Moment) -> Bool { pausedUntil <= now }

    /// Whether a process runs and is not paused.
    func isAwake(at now: Moment) -> Bool { process != nil && isRunning(at: now) }

    /// Whether a member may refuse to start for damage to these files.
    ///
    /// A bad page is mended by the others. Only beneath a torn checkpoint nobody can tell it from the tear.
    func mayRefuseToStart(_ corruptFiles: [String]) -> Bool {
        corruptFiles.contains { !$0.hasSuffix("/db") } || isFileTorn && !corruptFiles.isEmpty
    }

    /// As traces show it.
    var name: String { "n\(machine)" }
    /// What the others call its member: as a pod's where members organise themselves (MembershipOperator.swift).
    lazy var memberName = name

    /// Where a machine of a place listens.
    static func peerURL(_ machine: Int) -> String { "http://127.0.0.1:\(2380 + machine)" }

    /// Where it listens now, as it says itself when it connects to others.
    var peerURL: String {
        isRelocated ? "http://127.0.0.1:\(3380 + machine)" : Self.peerURL(machine)
    }

    /// The place of the machine that a member's URL leads to.
    static func machine(ofURL url: String) -> Int? {
        guard let colon = url.lastIndex(of: ":"), let port = Int(url[url.index(after: colon)...])
        else { return nil }
        return port - 2380
    }

    var ownRow: MemberRow {
        MemberRow(
            id: identity.memberID, name: memberName, peerURLs: [Self.peerURL(machine)],
            clientURLs: ["http://127.0.0.1:\(12380 + machine)"], role: .voter)
    }
}
