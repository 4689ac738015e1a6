// OfflineCommandTests.swift: command arguments, output formats and backup names.
// Belongs here: what needs no files. Never here: running commands (Tests/Conformance).

import Formatting
import Storage
import Testing

@testable import Backup
@testable import Commands
@testable import Etcd
@testable import Machine
@testable import Offline
@testable import Host
@testable import Settings

@Suite struct OfflineCommandTests {
    private func reason(_ body: () throws -> Void) -> String {
        do {
            try body()
            return ""
        } catch {
            return "\(error)"
        }
    }

    @Test("command: leading arguments select the subcommand; anything else goes to the server")
    func named() throws {
        guard
            case .run(let command, let rest) = try Command.request([
                "snapshot", "restore", "f", "--name=a",
            ])
        else {
            Issue.record("no command")
            return
        }
        #expect(command.words == ["snapshot", "restore"])
        #expect(rest == ["f", "--name=a"])
        for words in [["--name=a", "snapshot"], [], ["frobnicate"]] {
            let flags: [String]? =
                if case .serve(let flags) = try Command.request(words) { flags } else { nil }
            #expect(flags == words)
        }
        #expect(reason { _ = try Command.request(["snapshot"]) }.contains("snapshot status FILE"))
    }

    @Test("command: flags are parsed in every notation that Go accepts")
    func flags() throws {
        let form = RestoreCommand.command.spec
        let flags = try CommandFlags(
            [
                "--skip-hash-check", "-bump-revision", "7", "file", "--mark-compacted=true",
                "--name=m1", "--initial-advertise-peer-urls", "http://h:1",
            ], spec: form)
        #expect(flags.files == ["file"])
        #expect(try flags.boolean("skip-hash-check"))
        #expect(try flags.bump() == RevisionBump(amount: 7, marksCompacted: true))
        let configuration = try flags.configuration()
        #expect(configuration.name == "m1" && configuration.dataDirectory == "m1.martlet")
        #expect(configuration.initialCluster.map(\.name) == ["m1"])
        #expect(flags.isGiven("name") && !flags.isGiven("data-dir"))
    }

    @Test("command: https peer URLs are accepted without certificate flags")
    func tlsCluster() throws {
        let url = "https://10.0.0.1:2380"
        for command in [RestoreCommand.command, ImportCommand.command, RecoverCommand.command] {
            let files = Array(repeating: "file", count: command.spec.fileCount)
            let flags = try CommandFlags(
                files + ["--name=n1", "--initial-advertise-peer-urls", url], spec: command.spec)
            let configuration = try flags.configuration()
            #expect(configuration.initialAdvertisePeerURLs.map(\.description) == [url])
            let cluster = try NewCluster(configuration, lookup: { _ in nil })
            #expect(cluster.members.map(\.peerURLs) == [[url]])
        }
    }

    @Test("command: invalid arguments are refused, and the error names them")
    func refused() {
        let form = RestoreCommand.command.spec
        let cases: [([String], String)] = [
            (["a", "--frob"], "unknown flag --frob"), (["a", "--bump-revision"], "needs a value"),
            (["a", "--heartbeat-interval=1"], "unknown flag --heartbeat-interval"),
        ]
        for (words, text) in cases {
            #expect(reason { _ = try CommandFlags(words, spec: form) }.contains(text))
        }
        for words in [[], ["a", "b"], ["a", "--from=b"]] {
            let text = reason { try RestoreCommand.command.run(CommandFlags(words, spec: form)) }
            #expect(text.contains("usage: martlet snapshot restore FILE"))
        }
        let later: [([String], String)] = [
            (["a", "--bump-revision=x"], "expected a whole number"),
            (["a", "--mark-compacted=false"], "must be used together"),
            (["a", "--bump-revision=0", "--mark-compacted"], "must be used together"),
            (["a", "--mark-compacted=perhaps"], "expected true or false"),
        ]
        for (words, text) in later {
            #expect(
                reason { _ = try CommandFlags(words, spec: form).bump() }.contains(text), "\(words)"
            )
        }
    }

    // Without this, clients of a user who does not know the flags wait for revisions that mean something else by
    // then.
    @Test("command: restore and recover raise revisions by default, import does not")
    func bumps() throws {
        let advised = RevisionBump(amount: RevisionBump.advisedAmount, marksCompacted: true)
        func bump(_ command: Command, _ words: String...) throws -> RevisionBump {
            let files = Array(repeating: "file", count: command.spec.fileCount)
            return try CommandFlags(files + words, spec: command.spec).bump()
        }
        for command in [RestoreCommand.command, RecoverCommand.command] {
            #expect(try bump(command) == advised)
            #expect(try bump(command, "--bump-revision=0") == RevisionBump())
            let own = RevisionBump(amount: 5, marksCompacted: true)
            #expect(try bump(command, "--bump-revision=5") == own)
        }
        #expect(try bump(ImportCommand.command) == RevisionBump())
        for flag in ["--bump-revision=5", "--mark-compacted"] {
            let found = reason { _ = try bump(ImportCommand.command, flag) }
            #expect(found.contains("must be used together"))
        }
    }

    @Test("command: every one has a help text with its flags")
    func help() throws {
        for command in Command.all {
            #expect(
                command.spec.help.contains("usage: martlet \(command.words.joined(separator: " "))")
            )
            for flag in command.spec.flags where !command.spec.hidden.contains(flag.name) {
                #expect(command.spec.help.contains("--\(flag.name)"))
            }
            for name in command.spec.shared { #expect(FlagTable.flag(named: name) != nil) }
        }
        #expect(HelpText.full().contains("martlet snapshot status FILE"))
    }

    @Test("export: from 2 GiB on it says that etcd needs another quota")
    func quota() {
        #expect(ExportCommand.quotaWarning(byteCount: 2_147_483_647) == nil)
        let warning = ExportCommand.quotaWarning(byteCount: 2_147_483_648)
        #expect(warning?.contains("--quota-backend-bytes") == true)
    }

    @Test("output: one row in all three forms, as etcd's tools print it")
    func output() {
        let row = OutputRow(fields: [
            .init(key: "hash", title: "HASH", value: .hash(0x7cd2_d3d0)),
            .init(key: "revision", title: "REVISION", value: .number(10_000)),
            .init(key: "totalSize", title: "TOTAL SIZE", value: .size(2_100_000)),
            .init(key: "version", title: "VERSION", value: .text("3.6.0")),
        ])
        #expect(row.rendered(.simple) == "7cd2d3d0, 10000, 2.1 MB, 3.6.0")
        #expect(
            row.rendered(.json)
                == #"{"hash":2094191568,"revision":10000,"totalSize":2100000,"version":"3.6.0"}"#)
        #expect(
            row.rendered(.table) == """
                +----------+----------+------------+---------+
                |   HASH   | REVISION | TOTAL SIZE | VERSION |
                +----------+----------+------------+---------+
                | 7cd2d3d0 |    10000 | 2.1 MB     | 3.6.0   |
                +----------+----------+------------+---------+
                """)
    }

    @Test(
        "output: sizes are shown in powers of 1000",
        arguments: [
            (UInt64(0), "0 B"), (999, "999 B"), (1000, "1.0 kB"), (20_480, "20 kB"),
            (2_100_000, "2.1 MB"), (12_345_678_901, "12 GB"),
        ])
    func sizes(bytes: UInt64, text: String) {
        #expect(Units.size(bytes) == text)
    }
}
