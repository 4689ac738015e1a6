// DiskAccident.swift: one fault of one member's disk, and the evidence that it had an effect.
// Belongs here: setting, observing and clearing it. Never here: restarts (SimulatedSite.swift).

import Glibc
import SimulationDisk
import Storage

@testable import Member
@testable import MemberTestSupport

struct DiskAccident {
    enum Kind {
        /// The power fails between the next write and its fsync.
        case powerLoss(Survival)
        case failure(OperationKind)
        /// With copy-on-write, even the log's preallocated space cannot be written.
        case full(copiesOnWrite: Bool)
    }

    enum Effect: CaseIterable { case lostWrite, tornWrite, failedWrite, failedSync, fullDisk }

    let kind: Kind
    let member: Int
    let rig: ReplicaRig
    /// The time at which the disk works again.
    let end: UInt64

    func begin() {
        switch kind {
        case .powerLoss: rig.disk.operationsLeft = 1
        case .failure(let operation): rig.disk.inject(.ioError, onNext: operation)
        case .full(let copiesOnWrite):
            if copiesOnWrite { rig.disk.copyOnWrite() }
            rig.disk.setCapacity(0)
        }
    }

    func clear() {
        rig.disk.operationsLeft = nil
        rig.disk.faults = DiskFaults()
        if case .failure(let operation) = kind {
            rig.disk.inject(.ioError, onNext: operation, count: 0)
        }
    }

    /// Whether the member has stopped because of an I/O error.
    var hasStoppedMember: Bool {
        if case .disk(let error)? = rig.replica.failure { error.isMediaError } else { false }
    }

    /// What the member has noticed, or what the power loss does to its files.
    var effect: Effect? {
        switch kind {
        case .full: return rig.status.resources.isDiskFull ? .fullDisk : nil
        case _ where !hasStoppedMember: return nil
        case .failure(let operation): return operation == .sync ? .failedSync : .failedWrite
        case .powerLoss(let survival):
            let remains = rig.disk.copy(survival)
            guard !haveEqualFiles(remains, rig.disk) else { return nil }
            return haveEqualFiles(remains, rig.disk.copy(.nothing)) ? .lostWrite : .tornWrite
        }
    }

    private func haveEqualFiles(_ first: SimulatedDisk, _ second: SimulatedDisk) -> Bool {
        rig.disk.files { _ in true }.allSatisfy { path in
            // In a debug build, `==` is too slow for log segments.
            let left = first.contents(path)
            let right = second.contents(path)
            return left.count == right.count && memcmp(left, right, left.count) == 0
        }
    }
}
