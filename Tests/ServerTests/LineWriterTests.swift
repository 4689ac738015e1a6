// LineWriterTests.swift: outputs of the log that stall, move and rotate while lines are on their way.
// Belongs here: Logging/LineWriter.swift, by way of the log. Never here: what a line says (LoggingTests.swift).
// A pipe that nobody read once stopped the server: the event loops waited in write(2), and SIGTERM did not end it.

import Foundation
import Synchronization
import Testing

@testable import Machine
@testable import Server
@testable import Settings

@Suite struct LineWriterTests {
    /// A line of 1000 bytes that begins with its number; a pipe holds 65 of them.
    private static func line(_ number: Int) -> [UInt8] {
        let start = "\(number) "
        return Array((start + String(repeating: "x", count: 999 - start.utf8.count) + "\n").utf8)
    }

    /// The numbers of lines that are whole.
    private static func numbers(_ lines: [Substring]) -> [Int] {
        lines.filter { $0.utf8.count == 999 }.compactMap { line in
            line.split(separator: " ").first.flatMap { Int($0) }
        }
    }

    private static func folder() throws -> String {
        let path = NSTemporaryDirectory() + "martlet-lines-\(UUID().uuidString)"
        try FileManager.default.createDirectory(atPath: path, withIntermediateDirectories: true)
        return path
    }

    @Test("stall: an unread pipe blocks no writer, and dropped lines are reported later")
    func stall() throws {
        // Given a pipe that nobody reads
        let pipe = try #require(NamedPipe())
        let count = 3 * LogLimits.waitingBytesMax / 1000
        var dropped = 0
        do {
            let sink = try LogSink([.file(path: pipe.path)])
            // When more is logged than the buffer holds, then logging still returns
            for number in 0..<count { sink.write(Self.line(number)) }
            dropped = Int(sink.droppedLines)
        }
        #expect(dropped > 0)
        // And when it is read again, then its lines are whole and in order, and the others are counted
        let lines = pipe.readLines()
        let notices = lines.filter { $0.hasPrefix("{") }
        let numbers = Self.numbers(lines)
        #expect(numbers.count + notices.count == lines.count)
        #expect(numbers == numbers.sorted())
        #expect(numbers.count + dropped == count)
        let reported = notices.compactMap { notice in
            notice.split(separator: "\"count\":\"").last.flatMap { Int($0.dropLast(2)) }
        }
        #expect(reported.reduce(0, +) == dropped)
    }

    @Test("shutdown: an unread pipe blocks neither the exit nor other outputs")
    func end() throws {
        let pipe = try #require(NamedPipe())
        let path = try Self.folder() + "/log"
        do {
            let sink = try LogSink([.file(path: pipe.path), .file(path: path)])
            for number in 0..<200 { sink.write(Self.line(number)) }
            let began = MonotonicClock.nanoseconds
            sink.stop()
            let nanoseconds = MonotonicClock.nanoseconds - began
            #expect(nanoseconds >= LogLimits.flushTimeoutNanoseconds)
            #expect(nanoseconds < 5 * LogLimits.flushTimeoutNanoseconds)
        }
        #expect(Self.numbers(pipe.readLines()) == Array(0..<200))
        let text = try String(contentsOfFile: path, encoding: .utf8)
        #expect(Self.numbers(text.split(separator: "\n")) == Array(0..<200))
    }

    @Test("rotation: no file is too long, and together they have every line in order")
    func rotation() throws {
        let path = try Self.folder() + "/log"
        let sink = try LogSink(
            [.file(path: path)], rotation: Rotation(bytesMax: 10_000, backups: 100))
        for number in 0..<95 { sink.write(Self.line(number)) }
        sink.stop(within: patienceNanoseconds)
        var numbers: [Int] = []
        let old = (1...100).reversed().map { "\(path).\($0)" }
        for name in old + [path] where FileManager.default.fileExists(atPath: name) {
            let text = try String(contentsOfFile: name, encoding: .utf8)
            #expect(text.utf8.count <= 10_000)
            numbers += Self.numbers(text.split(separator: "\n"))
        }
        #expect(numbers == Array(0..<95))
    }

    // Without this, a server that is root in a container renames /dev/stdout after 100 MiB of audit log.
    @Test("rotation: a symbolic link is never rotated")
    func link() throws {
        let pipe = try #require(NamedPipe())
        let path = try Self.folder() + "/stdout"
        try FileManager.default.createSymbolicLink(atPath: path, withDestinationPath: pipe.path)
        do {
            let sink = try LogSink(
                [.file(path: path)], rotation: Rotation(bytesMax: 2000, backups: 1))
            for number in 0..<10 { sink.write(Self.line(number)) }
            sink.stop(within: patienceNanoseconds)
        }
        #expect(Self.numbers(pipe.readLines()) == Array(0..<10))
        #expect(try FileManager.default.destinationOfSymbolicLink(atPath: path) == pipe.path)
    }

    @Test("reopening: after somebody moved the file away, lines go into a new one")
    func reopening() throws {
        let path = try Self.folder() + "/log"
        let sink = try LogSink([.file(path: path)])
        sink.write(Array("1\n".utf8))
        try FileManager.default.moveItem(atPath: path, toPath: path + ".old")
        sink.reopen { Issue.record("\($0)") }
        sink.write(Array("2\n".utf8))
        sink.stop(within: patienceNanoseconds)
        // The first line may have been on its way still.
        let old = try String(contentsOfFile: path + ".old", encoding: .utf8)
        let new = try String(contentsOfFile: path, encoding: .utf8)
        #expect(old + new == "1\n2\n")
        #expect(new.hasSuffix("2\n"))
    }

    @Test(
        "reopening: if no new file can be opened, the error is reported and the old one stays in use"
    )
    func reopeningFails() throws {
        let folder = try Self.folder()
        let reasons = Mutex<[String]>([])
        let sink = try LogSink([.file(path: folder + "/log")])
        try FileManager.default.moveItem(atPath: folder, toPath: folder + ".old")
        sink.reopen { reason in reasons.withLock { $0.append(reason) } }
        sink.write(Array("1\n".utf8))
        sink.stop(within: patienceNanoseconds)
        #expect(reasons.withLock { $0.count } == 1)
        #expect(try String(contentsOfFile: folder + ".old/log", encoding: .utf8) == "1\n")
    }
}

/// A named pipe, which nobody reads until the test does.
private final class NamedPipe {
    let path: String
    private let descriptor: Int32

    init?() {
        let path = NSTemporaryDirectory() + "martlet-pipe-\(UUID().uuidString)"
        self.path = path
        guard mkfifo(path, 0o600) == 0 else { return nil }
        // Opening must not wait for a writer; reading must.
        descriptor = open(path, O_RDONLY | O_NONBLOCK)
        guard descriptor >= 0, fcntl(descriptor, F_SETFL, 0) == 0 else { return nil }
        // By default a pipe holds 16 memory pages, which is 256 KiB or 1 MiB on some arm64 kernels.
        let setPipeSize: Int32 = 1031  // F_SETPIPE_SZ
        guard fcntl(descriptor, setPipeSize, Int32(64 << 10)) > 0 else { return nil }
    }

    deinit {
        close(descriptor)
        unlink(path)
    }

    /// Reads until the writer has closed the pipe.
    func readLines() -> [Substring] {
        var bytes: [UInt8] = []
        var buffer = [UInt8](repeating: 0, count: 64 << 10)
        while true {
            let count = read(descriptor, &buffer, buffer.count)
            guard count > 0 else { break }
            bytes += buffer.prefix(count)
        }
        return String(decoding: bytes, as: UTF8.self).split(separator: "\n")
    }
}
