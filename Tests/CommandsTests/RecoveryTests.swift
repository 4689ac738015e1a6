// RecoveryTests.swift: which directories `martlet recover` takes, and which database files out of one are taken.
// Belongs here: who is in the tables and in the file `identity`, what the log has. Never here: a whole recovery
// (Tests/Conformance).

import Foundation
import Raft
import Storage
import Testing

@testable import Commands
@testable import Member
@testable import Offline

@Suite struct RecoveryTests {
    /// A data directory on disk, deleted when this object is released.
    private final class Directory {
        let path = NSTemporaryDirectory() + "martlet-\(UUID().uuidString.prefix(8))"

        /// Member 8 alone in the tables of cluster 99.
        init(of identity: Identity) throws {
            let member = MemberRow(
                id: 8, name: "m2", peerURLs: ["http://h:2"], clientURLs: [], role: .voter)
            let builder = try StoreBuilder(path: path, disk: PosixDisk())
            try builder.write { (connection) throws(StorageError) in
                try Schema.create(on: connection)
                try NewCluster(
                    members: [member], identity: Identity(clusterID: 99, memberID: 8)
                ).write(on: connection)
            }
            try builder.finish(StoredIdentity(identity), seed: 3)
        }

        deinit {
            do {
                try FileManager.default.removeItem(atPath: path)
            } catch {
                Issue.record("\(error)")
            }
        }

        func recovery() throws -> Recovery {
            try Recovery(StoppedStore(path), name: nil, peerURLs: nil)
        }

        /// Gives the log an entry that the last checkpoint lacks, as of a member that was killed.
        func appendToLog(_ kind: Entry.Kind, isAgreed: Bool = false) throws {
            let (log, found) = try LogStore.open(
                disk: PosixDisk(), directory: path + "/log", options: LogOptions(salt: 1))
            let next = LogEntry(
                index: found.lastIndex + 1, term: StoreBuilder.term, kind: kind.rawValue,
                payload: [])
            var hardState = found.hardState
            if isAgreed { hardState.commit = next.index }
            _ = try log.append([next], hardState: hardState)
            _ = try log.flush()
        }
    }

    @Test("recover: the directory of a removed member is refused")
    func removed() throws {
        let directory = try Directory(of: Identity(clusterID: 99, memberID: 7))
        let error = #expect(throws: CommandError.self) { _ = try directory.recovery() }
        #expect(error?.description.contains("it was removed") == true)
    }

    @Test("recover: an interrupted recovery is detected by the cluster ID in its tables")
    func interrupted() throws {
        let directory = try Directory(of: Identity(clusterID: 1, memberID: 7))
        #expect(try directory.recovery().isInterrupted)
        let whole = try Directory(of: Identity(clusterID: 99, memberID: 8))
        #expect(try !whole.recovery().isInterrupted)
    }

    // Otherwise revisions are silently reused despite --bump-revision.
    @Test(
        "recover: resuming an interrupted recovery reports the ignored flags as an error",
        arguments: [
            [], ["name=m3", "initial-advertise-peer-urls=http://h:3"],
            ["bump-revision=5", "mark-compacted"], ["bump-revision=0"],
        ] as [[String]])
    func interruptedWithFlags(given: [String]) throws {
        let directory = try Directory(of: Identity(clusterID: 1, memberID: 7))
        let command = RecoverCommand.command
        let words = ["data-dir=\(directory.path)", "yes"] + given
        let flags = try CommandFlags(words.map { "--\($0)" }, spec: command.spec)
        var failure: CommandError?
        do throws(CommandError) {
            try command.run(flags)
        } catch {
            failure = error
        }
        #expect((failure?.exitStatus ?? 0) == (given.isEmpty ? 0 : 1))
        for flag in given {
            let name = "--\(flag.prefix { $0 != "=" })"
            #expect(failure?.description.contains(name) == true, "\(name)")
        }
        // It is finished all the same, and the next run begins a new one
        #expect(try !directory.recovery().isInterrupted)
    }

    @Test("recover: a directory without the file identity is refused, and the error names it")
    func withoutIdentity() throws {
        let directory = try Directory(of: Identity(clusterID: 99, memberID: 8))
        try FileManager.default.removeItem(atPath: directory.path + "/identity")
        let error = #expect(throws: CommandError.self) { _ = try directory.recovery() }
        #expect(error?.description.contains("its identity file is missing") == true)
    }

    @Test("database: a stopped member's file is locked, which keeps the member from starting")
    func databaseAlone() throws {
        let directory = try Directory(of: Identity(clusterID: 99, memberID: 8))
        let database = directory.path + "/db"
        var member = try MemberDatabase.lock(database)
        #expect(member?.path == directory.path)
        func start() throws -> DataDirectory {
            try DataDirectory(path: directory.path, disk: PosixDisk())
        }
        #expect(throws: StorageError.self) { try start() }
        withExtendedLifetime(member) {}
        member = nil
        let running = try start()
        #expect(throws: CommandError.self) { try MemberDatabase.lock(database) }
        withExtendedLifetime(running) {}
        #expect(try MemberDatabase.lock(directory.path + "/backup.db")?.path == nil)
    }

    // Every new leader leaves one in the log: without this, the file is refused for it though it has everything.
    @Test(
        "database: a member's file is accepted if it lacks only a new leader's empty entry",
        arguments: [false, true])
    func databaseBehindEmptyEntry(isAgreed: Bool) throws {
        let directory = try Directory(of: Identity(clusterID: 99, memberID: 8))
        try directory.appendToLog(.noop, isAgreed: isAgreed)
        let member = try MemberDatabase.lock(directory.path + "/db")
        #expect(member?.path == directory.path)
    }

    // SQLite finds nothing wrong with another value: without this, it becomes good data of the new store.
    @Test("database: a corrupt page in a member's file is reported with its number")
    func databaseCorrupted() throws {
        let directory = try Directory(of: Identity(clusterID: 99, memberID: 8))
        let file = URL(fileURLWithPath: directory.path + "/db")
        var bytes = try Data(contentsOf: file)
        bytes[4096 + 9] ^= 1
        try bytes.write(to: file)
        let error = #expect(throws: CommandError.self) { try MemberDatabase.lock(file.path) }
        guard case .store(.corruptPage(2, _), _)? = error else {
            Issue.record("\(String(describing: error))")
            return
        }
    }

    @Test("database: a copy with db.meta but no identity file is not treated as a member's")
    func databaseCopied() throws {
        let directory = try Directory(of: Identity(clusterID: 99, memberID: 8))
        try FileManager.default.removeItem(atPath: directory.path + "/identity")
        #expect(FileManager.default.fileExists(atPath: directory.path + "/db.meta"))
        #expect(try MemberDatabase.lock(directory.path + "/db")?.path == nil)
    }

    // A restore from DIR/db is a store of the last checkpoint: without this, up to five minutes of writes are silently
    // lost.
    @Test("database: every reader refuses a member's file while its log has newer entries")
    func databaseBehindLog() throws {
        // Given a member that was killed after the last checkpoint
        let directory = try Directory(of: Identity(clusterID: 99, memberID: 8))
        try directory.appendToLog(.normal)
        // When its database file is given, then nothing is made, and the error says what to do
        let target = directory.path + "-new"
        let restoring = [
            "--skip-hash-check", "--name=m1", "--initial-advertise-peer-urls=http://h:1",
            "--data-dir=\(target)",
        ]
        let calls = [
            (RestoreCommand.command, restoring), (ExportCommand.command, ["--output=\(target)"]),
        ]
        for (command, words) in calls {
            let flags = try CommandFlags([directory.path + "/db"] + words, spec: command.spec)
            let error = #expect(throws: CommandError.self) { try command.run(flags) }
            #expect(error?.description.contains("martlet export \(directory.path) ") == true)
        }
        #expect(!FileManager.default.fileExists(atPath: target))
    }
}
