// CommandLineTests.swift: `martlet-sim` as people and scripts call it: files, complaints, exit statuses, last words.
// Belongs here: the program, which is built beside these tests. Never here: what a run finds (SeedTests.swift).

import Foundation
import Testing

@Suite("command line")
struct CommandLineTests {
    /// A directory that is gone after the test, with a scenario in it.
    private final class Folder {
        let path: String
        var scenario: String { path + "/small.txt" }

        init(_ text: String) throws {
            path = FileManager.default.temporaryDirectory.path + "/martlet-sim-" + UUID().uuidString
            try FileManager.default.createDirectory(
                atPath: path, withIntermediateDirectories: true)
            try text.write(toFile: scenario, atomically: true, encoding: .utf8)
        }

        func remove() throws { try FileManager.default.removeItem(atPath: path) }

        func has(_ name: String) throws -> Bool {
            try !String(contentsOfFile: "\(path)/\(name)", encoding: .utf8).isEmpty
        }
    }

    private struct Program {
        let process = Process()
        let output = Pipe()
        let errors = Pipe()

        init(_ arguments: [String]) throws {
            let tests = try FileManager.default.destinationOfSymbolicLink(atPath: "/proc/self/exe")
            process.executableURL = URL(filePath: tests).deletingLastPathComponent()
                .appending(path: "martlet-sim")
            process.arguments = arguments
            process.standardOutput = output
            process.standardError = errors
            try process.run()
        }

        /// Waits for its end; what it said.
        func words() -> String {
            let bytes = output.fileHandleForReading.readDataToEndOfFile()
            process.waitUntilExit()
            return String(decoding: bytes, as: UTF8.self)
        }

        /// Waits for its end; what it complained of.
        func complaint() -> String {
            let bytes = errors.fileHandleForReading.readDataToEndOfFile()
            process.waitUntilExit()
            return String(decoding: bytes, as: UTF8.self)
        }
    }

    @Test("command line: a mistake ends the program with status 2, and is named with its place")
    func mistakes() throws {
        let folder = try Folder("workload kv\nwrokload kv\n")
        let missing = "\(folder.path)/missing.txt"
        let mistakes = [
            (["--scenario", folder.scenario], "\(folder.scenario):2: unknown keyword `wrokload`"),
            (["--seed", "seven"], "--seed needs a whole number from 0"),
            (["--scenario", missing], "\(missing): no such file"),
            // Each scenario wrote over the file of the one before.
            (["--seed", "1", "--trace", missing], "--trace applies to one scenario"),
            (
                [
                    "--seed", "1", "--picture", missing, "--scenario", folder.scenario,
                    "--scenario", folder.scenario,
                ], "--picture applies to one scenario"
            ),
        ]
        for (arguments, text) in mistakes {
            let program = try Program(arguments)
            let complaint = program.complaint()
            #expect(program.process.terminationStatus == 2)
            #expect(complaint.hasPrefix("martlet-sim: \(text)"), "\(complaint)")
        }
        try folder.remove()
    }

    @Test("command line: the trace and the picture of a run that does not fail")
    func files() throws {
        let folder = try Folder("duration 1s\nworkload kv clients=1\n")
        let program = try Program([
            "--seed", "1", "--scenario", folder.scenario, "--trace", "\(folder.path)/1.trace",
            "--picture", "\(folder.path)/1.html",
        ])
        #expect(program.complaint() == "")
        #expect(program.process.terminationStatus == 0)
        #expect(try folder.has("1.trace") && folder.has("1.html"))
        try folder.remove()
    }

    @Test("command line: a finding is new, then known, and gone once its seed breaks no rule")
    func findings() throws {
        // Clocks that jump end leases early.
        let folder = try Folder(
            """
            duration 4s
            workload lease clients=6 ttl=3
            fault jump every 50ms..200ms last 2s..3s
            faults all
            """)
        let place = ["--scenario", folder.scenario, "--output", folder.path]
        let seed = place + ["--seed", "1", "--no-minimise"]
        let first = try Program(seed).words()
        #expect(first.contains("\nseed 1: lease-early: ") && first.contains("\nnew: "), "\(first)")
        let second = try Program(seed).words()
        #expect(second.contains("\nknown: this seed"), "\(second)")
        try "duration 1s\nworkload kv clients=1\n".write(
            toFile: folder.scenario, atomically: true, encoding: .utf8)
        let third = try Program(place + ["--count", "1"])
        let words = third.words()
        #expect(words.contains("\ngone: `lease-early` in \(folder.scenario), seed 1\n"), "\(words)")
        #expect(words.contains("\nno violation in 1 seed: "), "\(words)")
        #expect(third.process.terminationStatus == 0)
        #expect(try !folder.has("findings.txt"))
        try folder.remove()
    }

    @Test("command line: the last words of a run name the command that writes its trace")
    func lastWords() throws {
        let folder = try Folder("duration 1000m\nworkload kv\n")
        let program = try Program([
            "--seed", "7", "--scenario", folder.scenario, "--output", folder.path,
        ])
        // It names the seed once it has prepared its last words.
        let first = program.output.fileHandleForReading.availableData
        #expect(String(decoding: first, as: UTF8.self).hasPrefix("seed 7; replay: "))
        program.process.terminate()
        let words = program.complaint()
        #expect(words.hasPrefix("seed 7 was stopped; replay: "), "\(words)")
        #expect(words.hasSuffix("--trace \(folder.path)/sim-small-7.trace\n"), "\(words)")
        #expect(program.process.terminationReason == .uncaughtSignal)
        try folder.remove()
    }
}
