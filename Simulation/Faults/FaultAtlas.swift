// FaultAtlas.swift: limits corruption so that an intact copy of all data remains.
// Belongs here: the limits. Never here: injecting corruption (FaultPlan+Disks.swift).
// Source: TigerBeetle's fault atlas: a cluster must survive any faults that leave one intact copy.
//
// A fixed minority of machines is expendable and may lose any data. On the other machines only database pages may be
// corrupted, each page on at most one machine. A few seeds ignore these limits at the end of the run
// (`FaultPlan.corruptAllReplicas`). Two faults can also destroy the disk of a machine that is not expendable: `wipe`,
// and `lostdisk` under automatic membership. They check the current membership for a remaining quorum instead.

struct FaultAtlas {
    /// The minority of machines that may lose all their data.
    private(set) var expendable: [Int] = []
    /// Every page ever corrupted on a machine that is not expendable.
    private var corruptPages: [(page: UInt32, machine: Int)] = []

    init() {}

    /// - Parameter machines: all machines, in random order.
    init(machines: [Int]) {
        expendable = Array(machines.prefix((machines.count - 1) / 2))
    }

    func mayCorrupt(_ machine: Int, _ page: UInt32) -> Bool {
        expendable.contains(machine)
            || !corruptPages.contains { $0.page == page && $0.machine != machine }
    }

    /// Whether a machine may crash.
    ///
    /// If a crash tears a checkpoint, recovery cannot distinguish an already corrupt page from a torn write. The member
    /// then refuses to start and is lost, which is allowed only for expendable machines.
    func mayCrash(_ node: SimulatedNode) -> Bool {
        expendable.contains(node.machine) || node.disk.corruptPages.isEmpty
    }

    mutating func recordCorruption(_ machine: Int, _ page: UInt32) {
        guard !expendable.contains(machine),
            !corruptPages.contains(where: { $0.page == page && $0.machine == machine })
        else { return }
        corruptPages.append((page, machine))
    }
}
