// FaultCounterTests.swift: a world counts the faults that its disks report.
// Belongs here: the counts. Never here: the disk's behaviour (SimulatedDiskTests.swift).

import Storage
import Testing

@testable import Simulation

@Suite struct FaultCounterTests {
    @Test("disk: a fault is counted when it strikes, and not before")
    func counted() throws {
        let counter = FaultCounter()
        let disk = SimulatedDisk(random: RandomStream(seed: 1, .disk), counter: counter)
        var page = [UInt8](repeating: 1, count: 4096)
        let file = try disk.open("db", create: true)
        try file.write(page, at: 0)
        typealias Setting = WritableKeyPath<DiskFaults, UInt64>
        let strikes: [(FaultKind, Setting, UInt64, () throws -> Void)] = [
            (.readError, \.readErrors, 1_000_000, { try file.read(into: &page, at: 0) }),
            (.writeError, \.writeErrors, 1_000_000, { try file.write(page, at: 0) }),
            (.syncError, \.syncErrors, 1_000_000, { try file.sync() }),
            (.diskFull, \.capacityBytes, 4096, { try file.write(page, at: 4096) }),
        ]
        for (kind, setting, value, operation) in strikes {
            disk.faults[keyPath: setting] = value
            #expect(counter.counts[kind.rawValue] == 0)
            #expect(throws: DiskError.self) { try operation() }
            #expect(counter.counts[kind.rawValue] == 1)
            disk.faults = DiskFaults()
        }
    }
}
