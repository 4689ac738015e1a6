// FuzzTests.swift: what the fuzzers do, over their kept inputs and over damaged ones, the same in every run.
// Belongs here: making inputs, and how many. Never here: what an input means (the files beside this one).
// FuzzWire and FuzzJSON are left out: WireRandomTests and JSONMessageTests do the same with random and damaged bytes.
// MARTLET_FUZZ_INPUTS=folder keeps the last input of each fuzzer there: after a trap, the one that led to it.

import Foundation
import Raft
import Testing

@Suite struct FuzzTests {
    private static let corpus = URL(filePath: #filePath).deletingLastPathComponent()
        .appending(path: "Corpus")

    @Test("fuzz: no bytes break a connection, of a client or between members")
    func connections() throws { try run("FuzzTransport", corrupt: 300, fuzzTransport) }

    @Test("fuzz: no bytes break the reader of etcd's database files")
    func databases() throws { try run("FuzzBolt", corrupt: 300, fuzzBolt) }

    @Test("fuzz: no file of an archive breaks its reader")
    func archives() throws { try run("FuzzArchive", corrupt: 1000, fuzzArchive) }

    @Test("fuzz: no bytes from a host without a certificate break a member")
    func joins() throws { try run("FuzzJoin", corrupt: 3000, fuzzJoin) }

    // Few, for each input is the life of a whole member.
    @Test("fuzz: whatever users try, they may do what they were granted, and no more")
    func permissions() throws { try run("FuzzAccess", corrupt: 20, fuzzAccess) }

    @Test("fuzz: no statement traps or reads a table that the views hide")
    func statements() throws { try run("FuzzSQL", corrupt: 300, fuzzSQL) }

    @Test("fuzz: nothing that an SQL worker sends breaks its member")
    func workers() throws { try run("FuzzSQLWorker", corrupt: 300, fuzzSQLWorker) }

    /// Gives a fuzzer's test its kept inputs, then damaged ones; a trap is the finding.
    private func run(_ fuzzer: String, corrupt count: Int, _ test: ([UInt8]) -> Void) throws {
        let folder = Self.corpus.appending(path: fuzzer)
        let names = try FileManager.default.contentsOfDirectory(atPath: folder.path).sorted()
        let kept = try names.map { [UInt8](try Data(contentsOf: folder.appending(path: $0))) }
        var random = SeededGenerator(seed: 1)
        let corrupt = (0..<count).map { _ in Self.mutated(kept, &random) }
        let record = ProcessInfo.processInfo.environment["MARTLET_FUZZ_INPUTS"]
        for input in kept + corrupt {
            if let record {
                try Data(input).write(to: URL(filePath: record).appending(path: fuzzer))
            }
            test(input)
        }
    }

    /// One of the kept inputs with one to four faults; one in eight is bytes that resemble none.
    private static func mutated(_ kept: [[UInt8]], _ random: inout SeededGenerator) -> [UInt8] {
        guard var input = kept.randomElement(using: &random), random.next(below: 8) > 0 else {
            let count = Int.random(in: 0...200, using: &random)
            return (0..<count).map { _ in UInt8(truncatingIfNeeded: random.next()) }
        }
        for _ in 0...random.next(below: 4) where !input.isEmpty {
            let place = Int.random(in: input.indices, using: &random)
            let end = min(input.count, place + Int.random(in: 1...32, using: &random))
            switch random.next(below: 5) {
            case 0: input[place] ^= 1 << UInt8(random.next(below: 8))
            case 1: input[place] = UInt8(truncatingIfNeeded: random.next())
            case 2: input.removeSubrange(place..<end)
            case 3: input.insert(contentsOf: input[place..<end], at: place)
            default:
                // It goes on as another one does, or ends here if that is shorter.
                let other = kept.randomElement(using: &random) ?? []
                input.replaceSubrange(place..., with: other.dropFirst(place))
            }
        }
        return input
    }
}
