// SimulatedDisk+World.swift: connects a simulated disk to a world's PRNG and fault counts.
// Belongs here: this connection. Never here: the disk's behaviour (SimulatedDisk.swift).

// Most files reach the disk through a node. The module has no public names, so this adds none to the library.
@_exported public import SimulationDisk

extension SimulatedDisk {
    convenience init(random: RandomStream, counter: FaultCounter) {
        var random = random
        self.init(random: { random.below($0) }, report: { counter.count(FaultKind($0)) })
    }
}

extension FaultKind {
    fileprivate init(_ kind: DiskFaultKind) {
        switch kind {
        case .readError: self = .readError
        case .writeError: self = .writeError
        case .syncError: self = .syncError
        case .diskFull: self = .diskFull
        case .misdirectedWrite: self = .misdirectedWrite
        }
    }
}
