// FaultInjector.swift: decides which operations of a simulated disk fail, by a test's script or at random.
// Belongs here: these decisions. Never here: their effect on files (SimulatedDisk.swift).
// A change in the number or order of the random draws changes what every seed of the simulator does.

import Glibc
import Storage

struct FaultInjector {
    /// Returns a random number below its argument; nil if the disk has only scripted faults.
    var random: ((Int) -> Int)?
    var report: (DiskFaultKind) -> Void = { _ in }

    var faults = DiskFaults() {
        didSet {
            isSuspect = isSuspect || faults.hasErrors
            mayHaveWrongBytes = mayHaveWrongBytes || faults.affectsWrites
            syncMicrosecondsMax = max(syncMicrosecondsMax, faults.syncMicroseconds)
        }
    }
    private(set) var syncMicrosecondsMax: UInt64 = 0
    /// Whether errors or a capacity limit were ever enabled, or a bit was flipped.
    private(set) var isSuspect = false
    private(set) var mayHaveWrongBytes = false
    var quotaBytes: UInt64?
    var copiesOnWrite = false

    private(set) var operations: [DiskOperation] = []
    private var operationCount = 0
    var faultsByNumber: [Int: ScriptedFault] = [:]
    var faultsByKind: [OperationKind: [ScriptedFault]] = [:]

    var crashPoint: Int?
    var isCrashed = false
    var operationsLeft: Int?
    var onPowerLoss: (() -> Void)? {
        didSet { hasReportedPowerLoss = false }
    }
    private var hasReportedPowerLoss = false

    func draw(below bound: Int) -> Int {
        guard let random else { preconditionFailure("random faults need a seeded disk") }
        return random(bound)
    }

    func tossCoin() -> Bool { draw(below: 2) == 0 }

    private func chance(perMillion rate: UInt64) -> Bool {
        rate > 0 && draw(below: 1_000_000) < rate
    }

    mutating func noteFlippedBit() {
        isSuspect = true
        mayHaveWrongBytes = true
    }

    func checkPower(_ path: String) throws(DiskError) {
        if isCrashed { throw ScriptedFault.ioError.error(path, "power") }
    }

    /// Counts an operation and returns its fault, if it has one; throws if the power is off.
    mutating func begin(_ kind: OperationKind, _ path: String) throws(DiskError) -> ScriptedFault? {
        if kind != .read {
            try countMutation(DiskOperation(kind: kind, path: path))
            if !faultsByNumber.isEmpty, let fault = faultsByNumber[operationCount] { return fault }
        }
        if !faultsByKind.isEmpty, let fault = faultsByKind[kind]?.popLast() { return fault }
        let (rate, effect): (UInt64, DiskFaultKind) =
            switch kind {
            case .read: (faults.readErrors, .readError)
            case .sync, .syncDirectory: (faults.syncErrors, .syncError)
            case .create, .remove, .rename, .write, .truncate: (faults.writeErrors, .writeError)
            }
        guard chance(perMillion: rate) else { return nil }
        report(effect)
        return .ioError
    }

    private mutating func countMutation(_ operation: DiskOperation) throws(DiskError) {
        if let crashPoint, operationCount >= crashPoint { isCrashed = true }
        try checkPower(operation.path)
        if operationsLeft == 0 {
            if !hasReportedPowerLoss { onPowerLoss?() }
            hasReportedPowerLoss = true
            throw ScriptedFault.ioError.error(operation.path, "power")
        }
        operationsLeft? -= 1
        operationCount += 1
        if random == nil { operations.append(operation) }
    }

    /// A full seeded disk refuses half of the new names, because the directory's block may have free space.
    func checkSpace(forName path: String, in tree: FileTree) throws(DiskError) {
        guard random != nil, faults.isCapacityLimited, tree.usedBytes >= faults.capacityBytes,
            tossCoin()
        else { return }
        report(.diskFull)
        throw .full(path: path)
    }

    func checkSpace(
        forWriting range: Range<Int>, to path: String, size: Int, in tree: FileTree
    ) throws(DiskError) {
        let needed = copiesOnWrite ? range.count : range.upperBound - size
        guard needed > 0, faults.isCapacityLimited || quotaBytes != nil,
            tree.usedBytes + UInt64(needed) > min(faults.capacityBytes, quotaBytes ?? .max)
        else { return }
        report(.diskFull)
        throw .full(path: path)
    }

    /// Occasionally returns the offset of a wrong page, at which a write to the database file lands.
    func misdirect(_ range: Range<Int>, of path: String, size: Int) -> Int? {
        guard faults.misdirects > 0, path.hasSuffix("/db") else { return nil }
        let pageCount = (size - range.count) / PageLimits.pageBytes
        guard pageCount > 0, chance(perMillion: faults.misdirects) else { return nil }
        let offset = draw(below: pageCount + 1) * PageLimits.pageBytes
        guard offset != range.lowerBound else { return nil }
        report(.misdirectedWrite)
        return offset
    }
}

extension ScriptedFault {
    func error(_ path: String, _ call: String) -> DiskError {
        switch self {
        case .failed(code: EACCES): .denied(path: path, operation: call)
        case .failed(let code): .failed(path: path, operation: call, code: code)
        case .full: .full(path: path)
        }
    }
}
