// TidyTests.swift: the repository keeps the rules of Rules.swift, and each rule finds what it is
// for. The second half plants one fault per rule, so that no rule can pass by seeing nothing.

import Foundation
import Testing

@Suite struct TidyTests {
    private static let rules: [(name: String, rule: Rule)] = [
        ("header", Rules.header), ("size", Rules.size), ("function length", Rules.functionLength),
        ("forbidden words", Rules.forbiddenWords), ("determinism", Rules.determinism),
        ("imports", Rules.imports), ("machine paths", Rules.machinePaths),
        ("unchecked owner", Rules.uncheckedOwner), ("private words", Wording.privateWords),
        ("one assignment", Legibility.oneAssignment), ("labels", Legibility.labels),
    ]

    /// Files that may switch off the compiler's check of sharing; each names the owner that guards
    /// it.
    private static let uncheckedAllowed: Set<String> = [
        "Simulation/Disk/SimulatedDisk.swift",
        "Simulation/Node/MemberProcess.swift",
        "Simulation/Run/System.swift",
        "Sources/Backup/Restore/ArchivePrefetch.swift",
        "Sources/Backup/Snapshots/BackupWriter+Encrypted.swift",
        "Sources/Calls/CallMetadata.swift",
        "Sources/Commands/Client/MemberSearch.swift",
        "Sources/Etcd/ServerBug.swift",
        "Sources/Machine/StopSignal.swift",
        "Sources/Machine/SystemThread.swift",
        "Sources/Machine/Worker.swift",
        "Sources/Member/Auth/JWTMethod.swift",
        "Sources/Member/Config/ConfigBug.swift",
        "Sources/Member/Host/HostedMember.swift",
        "Sources/Member/Lease/SharedLeases.swift",
        "Sources/Member/ManagedCA/CABug.swift",
        "Sources/Member/Requests/ReplicaInbox.swift",
        "Sources/Member/Store/CheckpointWork.swift",
        "Sources/Query/Query.swift",
        "Sources/Query/ViewModule.swift",
        "Sources/Raft/RaftBug.swift",
        "Tests/Support/Raft/Exploration/Exploration.swift",
        "Sources/Server/Backup/ArchiveThread.swift",
        "Sources/Server/Backup/BackupScheduler.swift",
        "Sources/Server/Backup/Backups.swift",
        "Sources/Server/Backup/RecoveryThread.swift",
        "Sources/Host/S3/S3Throttle.swift",
        "Sources/Server/Config/ConfigKeeper.swift",
        "Sources/Server/Records/ClusterRecords.swift",
        "Sources/Transport/Client/HTTPConnectionPool.swift",
        "Sources/Server/Bootstrap/InitialMemberCheck.swift",
        "Sources/Server/Memory/MemoryMonitor.swift",
        "Sources/Server/K8sDqlite/ClusterFiles.swift",
        "Sources/Server/Logging/LineWriter.swift",
        "Sources/Server/Loops/ClientPorts.swift",
        "Sources/Server/Loops/LoopDispatcher.swift",
        "Sources/Server/Loops/ReplicaLoop.swift",
        "Sources/Server/Migration/MigrationSession.swift",
        "Sources/Server/Disk/DiskReadThread.swift",
        "Sources/Server/Disk/LogSyncs.swift",
        "Sources/Server/Peers/EarlyPeerPorts.swift",
        "Sources/Server/Peers/PeerNetwork.swift",
        "Sources/Server/Peers/SnapshotExchange.swift",
        "Sources/Server/Peers/SnapshotReceiver.swift",
        "Sources/Server/Peers/SnapshotSender.swift",
        "Sources/Server/Process/Process.swift",
        "Sources/Services/Cold/LongReads+Cold.swift",
        "Sources/Storage/Disk/Monitor.swift",
        "Sources/Member/Standby/StandbyBug.swift",
        "Sources/Server/Standby/RelayLoop.swift",
        "Sources/Transport/Client/GRPCChannel.swift",
        "Sources/Server/Standby/StandbyThread.swift",
        "Sources/Storage/History/ArchiveBug.swift",
        "Sources/Storage/Pages/MetaFile.swift",
        "Sources/Storage/Pages/PageStore.swift",
        "Sources/Storage/Pages/SideFile.swift",
        "Sources/Storage/Pages/VFS/StoreFile+Methods.swift",
        "Sources/Storage/SQLite/MemoryAllowance.swift",
        "Sources/Storage/StorageBug.swift",
        "Sources/Storage/WAL/LogStore.swift",
        "Sources/Transport/API/HTTPStream.swift",
        "Sources/Transport/API/RPCCall.swift",
        "Sources/Transport/Certificates/Certificate.swift",
        "Sources/Transport/HTTP1/HTTP1Handler.swift",
        "Sources/Transport/HTTP1/WebSocketHandler.swift",
        "Sources/Transport/HTTP2/HTTP2Connection.swift",
        "Sources/Transport/Listener/ConnectionCharge.swift",
        "Sources/Transport/Listener/LoopContext.swift",
        "Sources/Transport/Listener/ProtocolDetector.swift",
        "Sources/Transport/Peer/PeerHandshake.swift",
        "Sources/Transport/Peer/PeerSession.swift",
        "Sources/Transport/TLS/ByteBufferBIO.swift",
        "Sources/Transport/TLS/PeerCertificate.swift",
        "Sources/Transport/TLS/TLSContext.swift",
        "Sources/Transport/TLS/TLSHandler.swift",
        "Tests/BackupTests/ModelCluster.swift",
        "Tests/BackupTests/ModelPlace.swift",
        "Tests/StorageTests/PageConcurrencyTests.swift",
        "Tests/StorageTests/WAL/WALWriterTests.swift",
        "Tests/Races/Probe.swift",
    ]

    @Test("tree: every source file keeps every rule")
    func rules() throws {
        let files = try SourceTree.files.get()
        #expect(files.count > 20)
        #expect(files.contains { $0.path == "Package.swift" })
        for (name, rule) in Self.rules {
            let complaints = files.flatMap(rule)
            #expect(complaints.isEmpty, "\(name):\n\(complaints.joined(separator: "\n"))")
        }
    }

    @Test("tree: no folder of Swift sources has more than 40 of them side by side")
    func folderSizes() throws {
        let sources = try SourceTree.files.get().filter { $0.path.hasSuffix(".swift") }
        let folders = Dictionary(grouping: sources) { String($0.path.dropLast($0.name.count)) }
        let crowded = folders.filter { $0.value.count > 40 }.keys.sorted()
        #expect(crowded.isEmpty)
    }

    @Test("rule: private words are found in pages and strings, not in names or comments")
    func privateWords() {
        for text in ["It starts anew.", "The Founders vote", "`gone for good`", "it is mended"] {
            #expect(complaints(Wording.privateWords, "A.md", text) == 1, "\(text)")
        }
        for text in ["`takeover`", "DIR/takeover", "founders.txt", "We recommend it", "not found"] {
            #expect(complaints(Wording.privateWords, "A.md", text) == 0, "\(text)")
        }
        let logged = "// one\nlog(\"starting anew\")"
        let found = Wording.privateWords(SourceFile(path: "Sources/A.swift", text: logged))
        #expect(found == ["Sources/A.swift:2: \"anew\"; write again"])
        #expect(complaints(Wording.privateWords, "Tests/A.swift", logged) == 0)
        for code in ["let founders = 1 // anew", "open(\"takeover\")"] {
            #expect(complaints(Wording.privateWords, "Sources/A.swift", code) == 0, "\(code)")
        }
    }

    @Test("tree: unchecked sharing stands only where the allow-list has it")
    func uncheckedAllowList() throws {
        let found = try SourceTree.files.get().filter { !Rules.uncheckedLines($0).isEmpty }.map(
            \.path)
        let new = found.filter { !Self.uncheckedAllowed.contains($0) }
        #expect(new.isEmpty, "not in the list:\n\(new.joined(separator: "\n"))")
        let gone = Self.uncheckedAllowed.subtracting(found).sorted()
        #expect(gone.isEmpty, "no longer needed in the list:\n\(gone.joined(separator: "\n"))")
    }

    @Test("tree: every file, section and rule that a comment cites is there")
    func citations() throws {
        let files = try SourceTree.files.get()
        let names = try SourceTree.names.get()
        let page = try #require(files.first { $0.path == "Tests/Conformance/Coverage/Rules.md" })
        let numbers = Citations.tableOfRules(page)
        #expect(numbers.count > 100)
        let headings = Citations.headings(of: files)
        let complaints = files.flatMap {
            Citations.files($0, existing: names) + Citations.rules($0, existing: numbers)
                + Citations.sections($0, headings: headings)
        }
        #expect(complaints.isEmpty, "\(complaints.joined(separator: "\n"))")
    }

    @Test("tree: every link of a page leads somewhere, also in the package, which has some of them")
    func links() throws {
        let pages = try SourceTree.files.get().filter { $0.path.hasSuffix(".md") }
        let anchors = Dictionary(uniqueKeysWithValues: pages.map { ($0.path, Links.anchors($0)) })
        let broken = pages.flatMap { page in
            Links.broken(page, anchors: anchors) { path in
                FileManager.default.fileExists(atPath: SourceTree.root.appending(path: path).path)
            }
        }
        #expect(broken.isEmpty, "\(broken.joined(separator: "\n"))")
        let list = SourceTree.root.appending(path: "Packaging/debian/martlet.docs")
        let packaged = try String(contentsOf: list, encoding: .utf8).split(separator: "\n")
        #expect(packaged.count > 10)
        let lacking = pages.filter { packaged.contains(Substring($0.path)) }.flatMap { page in
            Links.broken(page, anchors: [:]) { packaged.contains(Substring($0)) }
        }
        #expect(lacking.isEmpty, "not in the package: \(lacking.joined(separator: "\n"))")
    }

    @Test("rule: a link to a page or a heading that is not there is found")
    func brokenLinks() {
        let page = SourceFile(path: "D/A.md", text: "# Of `a`, and b\n[x](B.md) [y](#of-a-and-b)\n")
        #expect(Links.anchors(page) == ["of-a-and-b"])
        func count(_ text: String) -> Int {
            Links.broken(
                SourceFile(path: "D/C.md", text: text), anchors: ["D/A.md": ["one"]]
            ) { ["D/A.md", "README.md"].contains($0) }.count
        }
        for text in ["[a](A.md#one)", "[a](../README.md)", "[a](https://a.b/c#d)", "a(b)"] {
            #expect(count(text) == 0, "\(text)")
        }
        for text in ["[a](A.md#two)", "[a](README.md)", "[a](./B.md)"] {
            #expect(count(text) == 1, "\(text)")
        }
    }

    private func complaints(_ rule: Rule, _ path: String, _ text: String) -> Int {
        rule(SourceFile(path: path, text: text)).count
    }

    @Test("rule: a header names its own file and has a second line")
    func header() {
        #expect(
            complaints(Rules.header, "Sources/A.swift", "// A.swift: x.\n// Belongs here: y.\n")
                == 0)
        #expect(complaints(Rules.header, "Sources/A.swift", "// B.swift: x.\n// Belongs\n") == 1)
        #expect(complaints(Rules.header, "Sources/A.swift", "// A.swift: x.\n\nlet a = 1\n") == 1)
        #expect(complaints(Rules.header, "Sources/A.swift", "import X\n") == 1)
        #expect(complaints(Rules.header, "Sources/A.swift", "") == 1)
    }

    @Test("rule: lines and columns are counted")
    func size() {
        let lines = String(repeating: "a\n", count: Rules.fileLinesMax)
        #expect(complaints(Rules.size, "A.swift", lines) == 0)
        #expect(complaints(Rules.size, "A.swift", lines + "a\n") == 1)
        #expect(complaints(Rules.size, "A.swift", String(repeating: "é", count: 121)) == 1)
    }

    @Test("rule: a function's lines are counted from its name to its closing brace")
    func functionLength() {
        func function(_ lines: Int) -> String {
            "struct S {\n    func f(\n        a: Int\n    ) {\n"
                + String(repeating: "        g()\n", count: lines - 4) + "    }\n}\n"
        }
        #expect(complaints(Rules.functionLength, "A.swift", function(70)) == 0)
        #expect(complaints(Rules.functionLength, "A.swift", function(71)) == 1)
        let requirement = "protocol P {\n    func f(\n        a: Int\n    ) -> Int\n"
        let long = requirement + String(repeating: "    func g()\n", count: 80) + "}\n"
        #expect(complaints(Rules.functionLength, "A.swift", long) == 0)
    }

    @Test("rule: only an initializer without a branch may be longer")
    func initializerLength() {
        let start = "struct S {\n    init() {\n" + String(repeating: "        a = 1\n", count: 80)
        #expect(complaints(Rules.functionLength, "A.swift", start + "    }\n}\n") == 0)
        let branch = "        if b { a = 2 }\n    }\n}\n"
        #expect(complaints(Rules.functionLength, "A.swift", start + branch) == 1)
    }

    @Test("rule: a tuple of assignments is found, but not a value that is a tuple")
    func assignments() {
        for code in [
            "(self.a, self.b) = (a, b)", "let (a, b) = try (f(), g())", "var (a, b) = (\n1, 2\n)",
            "var (a, b): (Int, Int) = (1, 2)", "case .one: (a, b) = (1, 2)",
            "x = .with { ($0.a, $0.b) = (1, 2) }",
        ] {
            #expect(complaints(Legibility.oneAssignment, "A.swift", code) == 1, "\(code)")
        }
        for code in [
            "let (a, b) = f()", "var a: (b: Int, c: Int) = (1, 2)", "a = (1, 2)",
            "let (a, b) = (c + d).split(by: 2, 3)", "if case (1, let b) = (a, c) {}",
        ] {
            #expect(complaints(Legibility.oneAssignment, "A.swift", code) == 0, "\(code)")
        }
    }

    @Test("rule: an initializer's second parameter without a label is found")
    func labels() {
        for code in ["  init(_ a: A, _ b: B) {}", "  init?(\n_ a: A, b: B,\n_ c: C\n) {}"] {
            #expect(complaints(Legibility.labels, "Sources/A.swift", code) == 1, "\(code)")
        }
        for code in [
            "  init(_ a: A, b: (_ c: C, _ d: D) -> Void) {}", "  public init(_ a: A, _ b: B) {}",
            "  init(_ a: A) {}\n  func f(_ a: A, _ b: B) {}",
        ] {
            #expect(complaints(Legibility.labels, "Sources/A.swift", code) == 0, "\(code)")
        }
    }

    @Test("rule: forbidden words are found in code, not in comments or strings")
    func words() {
        for code in [
            "let a = try! f()", "let a = try? f()", "print(1)", "let a = b as! C", "fatalError()",
            "// TO" + "DO later", "let s = \"FIX" + "ME\"",
        ] {
            #expect(complaints(Rules.forbiddenWords, "Tests/A.swift", code) == 1, "\(code)")
        }
        for code in [
            "// try! is bad", "let s = \"try! print(1)\"", "/* print(1) \n /* try! */ */",
            "sprint(1)", "func f() -> Entry?",
            "let s = #\"a \" try? \"#", "let s = \"\"\"\n print(1) \\\"\"\" try!\n\"\"\"",
        ] {
            #expect(complaints(Rules.forbiddenWords, "Tests/A.swift", code) == 0, "\(code)")
        }
        #expect(complaints(Rules.forbiddenWords, "A.swift", "let a = \"\\\\\"; print(1)") == 1)
        #expect(complaints(Rules.forbiddenWords, "Sources/A.swift", "CommandLine.arguments") == 1)
        #expect(complaints(Rules.forbiddenWords, "A.swift", "#if DEBUG\nprint(1)\n#endif") == 1)
    }

    @Test("rule: clocks, chance and tasks are found in the parts that decide, and only there")
    func determinism() {
        for code in [
            "import Foundation", "let d = Date()", "Int.random(in: 0..<2)", "Task { }",
            "clock_gettime(CLOCK_REALTIME, &t)", "func f() async {}",
        ] {
            #expect(complaints(Rules.determinism, "Sources/Raft/A.swift", code) == 1, "\(code)")
            #expect(complaints(Rules.determinism, "Sources/Server/Main/A.swift", code) == 0)
        }
        #expect(
            complaints(Rules.determinism, "Sources/Storage/A.swift", "let update = 1 // Date") == 0)
    }

    @Test("rule: imports against the arrows are found")
    func imports() {
        #expect(complaints(Rules.imports, "Sources/Raft/A.swift", "import Glibc") == 1)
        #expect(complaints(Rules.imports, "Sources/Storage/A.swift", "import CSQLite") == 0)
        #expect(complaints(Rules.imports, "Sources/Member/A.swift", "import Transport") == 1)
        #expect(complaints(Rules.imports, "Sources/Services/A.swift", "import Machine") == 1)
        #expect(complaints(Rules.imports, "Sources/Offline/A.swift", "import Machine") == 0)
        #expect(complaints(Rules.imports, "Sources/Server/Gateway/A.swift", "import NIOCore") == 1)
        #expect(
            complaints(Rules.imports, "Sources/Server/Gateway/A.swift", "import struct NIOCore.B")
                == 1
        )
        #expect(complaints(Rules.imports, "Sources/Server/Loops/A.swift", "import NIOCore") == 0)
    }

    @Test("rule: paths of a machine are found, parts of other paths are not")
    func paths() {
        #expect(complaints(Rules.machinePaths, "A.md", "see /wo" + "rk/x") == 1)
        #expect(complaints(Rules.machinePaths, "a.py", "p = \"/ho" + "me/me\"") == 1)
        #expect(
            complaints(Rules.machinePaths, "a.sh", "x=$HOME/ro" + "ot/y \"${A}\"/wo" + "rk/z") == 0)
    }

    @Test("rule: unchecked sharing needs a comment beside it")
    func unchecked() {
        let bare = "import X\n\n\nfinal class A: @unchecked Sendable {\n}\n"
        #expect(complaints(Rules.uncheckedOwner, "A.swift", bare) == 1)
        let owned = "// Guarded by its event loop.\nfinal class A: @unchecked Sendable {\n}\n"
        #expect(complaints(Rules.uncheckedOwner, "A.swift", owned) == 0)
    }

    @Test("rule: a cited file that is not there is found, in comments only")
    func citedFiles() {
        func count(_ path: String, _ text: String) -> Int {
            Citations.files(SourceFile(path: path, text: text), existing: ["A.swift", "a_b.py"])
                .count
        }
        for text in [
            "// See A.swift.", "/// (X/A.swift)", "// *_b.py, …_b.py", "let a = \"B.swift\"",
        ] {
            #expect(count("C.swift", text) == 0, "\(text)")
        }
        for text in ["// See B.swift.", "f() // (X/B.swift)", "/* \n b.md */", "// *_c.py"] {
            #expect(count("C.swift", text) == 1, "\(text)")
        }
        #expect(count("c.py", "a = 'b.py'\n# a_b.py\n") == 0)
        #expect(count("c.py", "\"\"\"Of a.\n\nSee b.py.\n\"\"\"\na = 1  # c.py\n") == 2)
    }

    @Test("rule: a cited section that is not there is found, also over two lines")
    func citedSections() {
        let page = SourceFile(
            path: "Documentation/A.md", text: "# A\n\n## One `b`\n### Two words\n")
        let headings = Citations.headings(of: [page])
        #expect(headings == ["A.md": ["A", "One b", "Two words"]])
        func count(_ text: String) -> Int {
            Citations.sections(SourceFile(path: "A.swift", text: text), headings: headings).count
        }
        for text in [
            "// Source: A.md, \"One b\", 2, and \"Two words\".", "// (A.md, \"Two\n// words\")",
            "// B.md, \"One\"", "f(\"A.md, \\\"One\\\"\")",
        ] {
            #expect(count(text) == 0, "\(text)")
        }
        for text in ["// A.md, \"One\"", "// See A.md, \"One b\", 1 to 3, and \"Two\"."] {
            #expect(count(text) == 1, "\(text)")
        }
    }

    @Test("rule: a cited rule that is not there is found")
    func citedRules() {
        // Letters that no rule has, so that coverage.py takes this for no rule's test.
        let page = SourceFile(path: "Rules.md", text: "| | rule |\n| Q1 | a |\n| Q20 | b (Q3) |\n")
        let numbers = Citations.tableOfRules(page)
        #expect(numbers == ["Q1", "Q20"])
        func count(_ text: String) -> Int {
            Citations.rules(SourceFile(path: "A.swift", text: text), existing: numbers).count
        }
        for text in [
            "// Rules.md Q1, Q20; B8.", "// Rules.md Q, and (Q20)", "// (rules Q1 to Q20)", "f(Q3)",
        ] {
            #expect(count(text) == 0, "\(text)")
        }
        for text in [
            "// Source: Rules.md Q1-Q3, Q20.", "/// x (Q3).", "// by rule Q3 it", "// (Q1, Q3: y)",
        ] {
            #expect(count(text) == 1, "\(text)")
        }
    }
}
