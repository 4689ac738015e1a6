// ExplorationTests.swift: every order of events, within bounds, keeps Raft's safety properties.
// Belongs here: the sizes, and evidence that the search can fail. Never here: the search (Tests/Support/Raft).
import Foundation
import Raft
import Testing

@testable import RaftTestSupport

@Suite("exploration")
struct ExplorationTests {
    private static let statesMax = 50_000
    private static let deepStatesMax = ProcessInfo.processInfo.environment["MARTLET_EXPLORE_STATES"]

    private static func output(of result: ExitTest.Result?) -> String {
        String(decoding: result?.standardOutputContent ?? [], as: UTF8.self)
    }

    @Test("exploration: no order of events violates safety")
    func safety() async {
        let result = await #expect(
            processExitsWith: .success,
            observing: [\.standardOutputContent, \.standardErrorContent]
        ) { Exploration.run(statesMax: ExplorationTests.statesMax) }
        puts(
            String(decoding: result?.standardErrorContent ?? [], as: UTF8.self)
                + Self.output(of: result))
    }

    @Test(
        "exploration: deeper, and then with more faults",
        .enabled(if: deepStatesMax != nil, "run by make explore"))
    func deep() throws {
        let statesMax = try #require(
            Self.deepStatesMax.flatMap { Int($0) }, "STATES must be a number")
        Exploration.run(statesMax: statesMax)
        Exploration.run(
            adding: Bounds(timeouts: 1, crashes: 1, duplicates: 1), statesMax: statesMax)
    }

    // The compiler that cross-builds for arm64 is older, and its exit tests cannot capture values.
    #if SIMULATION && compiler(>=6.3)
        /// These only delay an election, which no safety property forbids.
        private static let livenessBugs: [RaftBug] = [.timeoutDrawnOnce, .standsLate, .hintIgnored]

        @Test(
            "exploration: the search finds each planted safety bug, and its trace replays",
            arguments: RaftBug.allCases.filter { !livenessBugs.contains($0) }.map(\.rawValue))
        func plantedBug(name: String) async {
            let result = await #expect(
                processExitsWith: .exitCode(Exploration.violationStatus),
                observing: [\.standardOutputContent]
            ) { [name] in
                Exploration.hunt(statesMax: ExplorationTests.statesMax) {
                    RaftBug.planted = RaftBug(rawValue: name)
                }
            }
            let lines = Self.output(of: result).split(separator: "\n").map(String.init)
            await #expect(processExitsWith: .exitCode(Exploration.violationStatus), "\(lines)") {
                [name, lines = lines as [String]] in
                var trace = Trace()
                for number in [SIGILL, SIGTRAP] {
                    signal(number) { _ in _exit(Exploration.violationStatus) }
                }
                for line in lines.dropFirst() {
                    RaftBug.planted = line.hasPrefix("silent") ? nil : RaftBug(rawValue: name)
                    _ = trace.run(line)
                }
                if trace.checker?.violations.isEmpty == false { exit(Exploration.violationStatus) }
            }
        }
    #endif

    private struct Sample {
        enum Choice { case first(Int), second(Int), neither, other }

        private var hidden = 0
        var lists: [[UInt8]] = [[1], []]
        var nested: Int?? = nil
        var choice = Choice.first(1)
        var erased: any Sendable = 1
        var table = [1: 2, 3: 4]

        mutating func changeHidden() { hidden += 128 }
    }

    @Test("fingerprint: a change of any field makes a new value, and an equal value does not")
    func fingerprints() {
        let changes: [(inout Sample) -> Void] = [
            { _ in }, { $0.changeHidden() }, { $0.lists = [[], [1]] }, { $0.nested = .some(nil) },
            { $0.nested = 0 }, { $0.choice = .first(2) }, { $0.choice = .second(1) },
            { $0.choice = .neither },
            { $0.choice = .other }, { $0.erased = 2 }, { $0.erased = UInt64(1) },
            { $0.table = [1: 4, 3: 2] },
        ]
        var table = ValueTable<Sample>()
        let numbers = (changes + changes).map { change in
            var sample = Sample()
            change(&sample)
            return Int(table.number(of: sample))
        }
        #expect(numbers == Array(changes.indices) + changes.indices)
    }

    @Test("fingerprint: a field that cannot be read stops the search")
    func unreadableField() async {
        await #expect(processExitsWith: .failure) {
            final class Object {}
            _ = Fingerprinter().fingerprint(of: (1, Object()))
        }
    }
}
