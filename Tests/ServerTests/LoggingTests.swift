// LoggingTests.swift: log lines: their layout, that nothing logged can forge another line, and
// their outputs. Unhappy paths: hostile text, endless text, outputs that cannot be written.

import Calls
import Foundation
import Logging
import Testing
import Transport

@testable import Machine
@testable import Server
@testable import Settings
@testable import SettingsTestSupport

@Suite struct LoggingTests {
    private let time = WallTime(millisecondsSince1970: 1_700_000_000_123)

    private func line(
        _ message: String, _ fields: [(name: String, value: Logger.MetadataValue)] = [],
        _ format: LogFormat = .json, level: Logger.Level = .info
    ) -> String {
        String(
            decoding: LogLine.encode(
                format, level: level, time: time, message: message, fields: fields,
                file: "Server/Main.swift", lineNumber: 7), as: UTF8.self)
    }

    private func parsed(_ line: String) throws -> [String: Any] {
        let object = try JSONSerialization.jsonObject(with: Data(line.utf8))
        return try #require(object as? [String: Any])
    }

    @Test("JSON: level, time, caller, message, then the fields")
    func layout() {
        #expect(
            line("started", [("address", "127.0.0.1:2379")])
                == #"{"level":"info","ts":"2023-11-14T22:13:20.123Z","caller":"Server/Main.swift:7","#
                + #""msg":"started","address":"127.0.0.1:2379"}"# + "\n")
    }

    // Bitnami's start script follows the log of a member with data until it finds one of these: without them it waits
    // forever.
    @Test("etcd's messages: peer connections and member removal are logged in etcd's wording")
    func awaited() {
        func text(isDialed: Bool) -> String {
            let event = PeerEvent.connected(
                member: 0xb2, channel: .log, address: "http://b:2380", isDialed: isDialed)
            return line("\(event)", level: event.level)
        }
        let words = "established TCP streaming connection with remote peer"
        #expect(text(isDialed: true).hasPrefix(#"{"level":"info","#))
        #expect(text(isDialed: true).contains(#""msg":"\#(words) b2 at http://b:2380""#))
        #expect(!text(isDialed: false).contains(words))
        let removed = line(ServerNode.removedText.description, level: .critical)
        #expect(removed.hasPrefix(#"{"level":"fatal","#))
        #expect(removed.contains("the member has been permanently removed from the cluster"))
    }

    @Test("console: tabs between its parts, the fields as one JSON object")
    func console() {
        #expect(
            line("hello", [("a", "1"), ("b", "2")], .console, level: .warning)
                == "2023-11-14T22:13:20.123Z\twarn\thello\t{\"a\":\"1\", \"b\":\"2\"}\n")
        #expect(line("x\ty\nz", [], .console) == "2023-11-14T22:13:20.123Z\tinfo\tx\\ty\\nz\n")
    }

    @Test(
        "injection: no text ends a line or leaves its quotes",
        arguments: [
            "a\nb", "a\r\nb", "\"},{\"level\":\"fatal\"", "\\", "\u{0}\u{1B}[31m",
            "\u{85}\u{2028}\u{2029}",
            "\u{7F}\u{9B}", "汉字 🐦", "e\u{301}",
        ])
    func injection(text: String) throws {
        let written = line(text, [("value", .string(text)), (text, "key")])
        #expect(written.unicodeScalars.filter { $0 == "\n" }.count == 1)
        #expect(written.unicodeScalars.allSatisfy { $0 == "\n" || $0.value >= 0x20 })
        let object = try parsed(written)
        #expect(object["msg"] as? String == text)
        #expect(object["value"] as? String == text)
        #expect(object["level"] as? String == "info")
        let consoleLine = line(text, [("value", .string(text))], .console)
        #expect(consoleLine.filter(\.isNewline).count == 1)
    }

    @Test("fields: reserved names get a prefix, and nested values are JSON with sorted keys")
    func fields() throws {
        let written = line(
            "m",
            [
                ("level", "x"), ("n", .stringConvertible(7)),
                ("tree", .dictionary(["b": ["1", "2"], "a": "0"])),
            ])
        #expect(written.contains(#""field.level":"x","n":"7","tree":{"a":"0","b":["1","2"]}}"#))
    }

    @Test("secrets: values of fields that are named as such are hidden, at any depth")
    func secrets() {
        let written = line(
            "m",
            [
                ("password", "hunter2"),
                ("request", .dictionary(["token": "abc.7", "user": "root"])),
            ])
        #expect(!written.contains("hunter2") && !written.contains("abc.7"))
        #expect(written.contains("root"))
    }

    @Test("bounds: long text is cut on a character, and fields are counted")
    func bounds() throws {
        let written = line(
            String(repeating: "é", count: 100_000),
            (0..<100).map { (name: "k\($0)", value: .string("v")) })
        #expect(written.utf8.count < LogLimits.textBytesMax + 2000)
        let object = try parsed(written)
        #expect((object["msg"] as? String)?.hasSuffix("é…(cut)") == true)
        #expect(object.count == 4 + LogLimits.fieldsMax)
    }

    @Test("logger: levels filter, metadata of logger, call and error merge, lines reach the file")
    func endToEnd() throws {
        let path = NSTemporaryDirectory() + "martlet-log-\(UUID().uuidString)"
        defer { unlink(path) }
        let configuration = try loadConfiguration(
            "--log-level=warn", "--log-outputs=\(path)"
        ).configuration
        let sink = try LogSink(configuration.logOutputs)
        var logger = configuration.makeLogger(writingTo: sink)
        logger[metadataKey: "member"] = "8e9e"
        logger.info("not written")
        logger.warning("written", metadata: ["step": "2", "member": "override"])
        logger.critical("end")
        sink.stop(within: patienceNanoseconds)
        let lines = try String(contentsOfFile: path, encoding: .utf8).split(separator: "\n")
        #expect(lines.count == 2)
        let first = try parsed(String(try #require(lines.first)))
        #expect(first["level"] as? String == "warn")
        #expect(first["member"] as? String == "override")
        #expect((first["caller"] as? String)?.hasPrefix("\(#fileID):") == true)
        #expect(first["step"] as? String == "2")
        #expect(try parsed(String(try #require(lines.last)))["level"] as? String == "fatal")
        var status = stat()
        #expect(stat(path, &status) == 0)
        #expect(status.st_mode & 0o777 == 0o600)
    }

    @Test("outputs: a file that cannot be opened is an error that names it")
    func badOutput() {
        #expect(throws: ConfigurationError.self) {
            try LogSink([.standardError, .file(path: "/nonexistent/dir/log")])
        }
    }

    @Test("outputs: a full disk drops lines and counts them")
    func fullDisk() throws {
        let sink = try LogSink([.file(path: "/dev/full")])
        sink.write(Array("lost\n".utf8))
        sink.write(Array("lost too\n".utf8))
        sink.stop(within: patienceNanoseconds)
        #expect(sink.droppedLines == 2)
    }

    @Test("outputs: lines of many threads never mix")
    func threads() throws {
        let path = NSTemporaryDirectory() + "martlet-log-\(UUID().uuidString)"
        defer { unlink(path) }
        let sink = try LogSink([.file(path: path)])
        DispatchQueue.concurrentPerform(iterations: 8) { thread in
            let line = Array((String(repeating: "\(thread)", count: 200) + "\n").utf8)
            for _ in 0..<100 { sink.write(line) }
        }
        sink.stop(within: patienceNanoseconds)
        let lines = try String(contentsOfFile: path, encoding: .utf8).split(separator: "\n")
        #expect(lines.count == 800)
        #expect(lines.allSatisfy { $0.count == 200 && Set($0).count == 1 })
    }
}
