// DataDirectoryTests.swift: the member's directory: its lock, its identity, and what of it
// survives.
// Belongs here: DataDirectory.swift alone. Never here: what lies in the directory.

import Glibc
import SimulationDisk
import Storage
import Testing

@testable import Member

@Suite struct DataDirectoryTests {
    private static let identity = StoredIdentity(
        Identity(clusterID: 0xfedc_ba98_7654_3210, memberID: .max),
        initialMembers: [
            MemberRow(
                id: .max, name: "a b", peerURLs: ["http://10.0.0.1:2380", "http://10.0.0.2:2380"],
                clientURLs: [], role: .voter)
        ],
        peers: [
            MemberRow(
                id: 1, name: "", peerURLs: ["https://h:1"], clientURLs: [], role: .voter)
        ])

    @Test("directory: an empty one has no owner, a bootstrapped one names it")
    func bootstrapped() throws {
        let disk = SimulatedDisk()
        let directory = try DataDirectory(path: "data", disk: disk)
        #expect(try directory.identity() == nil)
        try directory.setIdentity(Self.identity)
        #expect(try directory.identity() == Self.identity)
        #expect(directory.logPath == "data/log")
    }

    @Test("directory: the identity of the largest cluster is read back intact")
    func maximum() throws {
        let urls = (0..<ClusterLimits.urlsPerMemberMax).map { number in
            let start = "https://h:1/\(number)/"
            return start
                + String(repeating: "u", count: ClusterLimits.urlBytesMax - start.utf8.count)
        }
        let name = String(repeating: "n", count: ClusterLimits.nameBytesMax)
        let members = (0..<ClusterLimits.membersMax).map {
            MemberRow(
                id: .max - UInt64($0), name: name, peerURLs: urls, clientURLs: [], role: .voter)
        }
        let identity = StoredIdentity(
            Identity(clusterID: .max, memberID: .max), initialMembers: members)
        let directory = try DataDirectory(path: "data", disk: SimulatedDisk())
        try directory.setIdentity(identity)
        #expect(try directory.identity() == identity)
    }

    @Test("directory: a second process is locked out until the first releases the lock")
    func locked() throws {
        let disk = SimulatedDisk()
        var first: DataDirectory? = try DataDirectory(path: "data", disk: disk)
        #expect(first?.path == "data")
        #expect(throws: StorageError.disk(.locked(path: "data/LOCK"))) {
            try DataDirectory(path: "data", disk: disk)
        }
        first = nil
        #expect(try DataDirectory(path: "data", disk: disk).identity() == nil)
    }

    @Test(
        "directory: after a crash during bootstrap it has no owner, or belongs to the member",
        arguments: [Survival.nothing, .everything, .evens, .odds, .random(seed: 5)])
    func bootstrapIsAtomic(survival: Survival) throws {
        for operations in 0..<12 {
            // Given a crash after so many operations
            let disk = SimulatedDisk()
            try disk.createDirectory("data")
            try disk.syncDirectory(".")
            disk.crash(afterOperation: disk.operations.count + operations)
            var isBootstrapped = false
            do {
                try DataDirectory(path: "data", disk: disk).setIdentity(Self.identity)
                isBootstrapped = !disk.isCrashed
            } catch {
                #expect(disk.isCrashed, "\(error)")
            }
            // When it is opened again
            let found = try DataDirectory(path: "data", disk: disk.afterCrash(survival)).identity()
            // Then the identity is whole or not there
            #expect(found == Self.identity || found == nil, "\(survival) after \(operations)")
            #expect(!isBootstrapped || found == Self.identity)
        }
    }

    @Test(
        "directory: after a crash while an initial member is refused it has its identity, or the refusal",
        arguments: [Survival.nothing, .everything, .evens, .odds, .random(seed: 6)])
    func refusalIsKept(survival: Survival) throws {
        for operations in 0..<8 {
            let disk = SimulatedDisk()
            let directory = try DataDirectory(path: "data", disk: disk)
            try directory.setIdentity(Self.identity)
            disk.crash(afterOperation: disk.operations.count + operations)
            var isRefused = false
            do {
                try directory.removeIdentity(because: "its data is gone")
                isRefused = true
            } catch {
                #expect(disk.isCrashed, "\(error)")
            }
            let left = try DataDirectory(path: "data", disk: disk.afterCrash(survival))
            let identity = try left.identity()
            let wasRefused = try left.wasBootstrapRefused()
            #expect(identity != nil || wasRefused, "\(survival) after \(operations)")
            #expect(!isRefused || identity == nil && wasRefused, "\(survival)")
        }
    }

    @Test("directory: bug SU1: the directory's own name survives a power failure")
    func ownNameIsDurable() throws {
        let disk = SimulatedDisk()
        try DataDirectory(path: "data", disk: disk).setIdentity(Self.identity)
        let after = try DataDirectory(path: "data", disk: disk.afterCrash(.nothing))
        #expect(try after.identity() == Self.identity)
    }

    @Test(
        "directory: parent directories are created, and all of them survive a power failure",
        arguments: ["a/b/data", "/a/b", "data/", "a/data//"])
    func missingParents(path: String) throws {
        let disk = SimulatedDisk()
        try DataDirectory(path: path, disk: disk).setIdentity(Self.identity)
        let after = try DataDirectory(path: path, disk: disk.afterCrash(.nothing))
        #expect(try after.identity() == Self.identity)
    }

    @Test(
        "directory: it is accepted if its parent is inaccessible or cannot be synced",
        arguments: [EACCES, EINVAL])
    func closedParent(code: Int32) throws {
        let disk = SimulatedDisk()
        disk.inject(.failed(code: code), onNext: .syncDirectory)
        let directory = try DataDirectory(path: "data", disk: disk)
        let synced = disk.operations.first { $0.kind == .syncDirectory }
        #expect(synced?.path == ".")
        try directory.setIdentity(Self.identity)
        #expect(try directory.identity() == Self.identity)
        // A disk that fails is no such case.
        disk.inject(.ioError, onNext: .syncDirectory)
        #expect(throws: StorageError.self) { try DataDirectory(path: "other", disk: disk) }
    }

    @Test(
        "directory: an identity that cannot be read is an error, not a new member",
        arguments: [
            "", "martlet 1\n", "martlet 2\nmember 1\ncluster 2\n",
            "martlet 1\nmember x\ncluster 2\n",
            "martlet 1\nmember 1\ncluster 2\nmore\n",
            "martlet 1\nmember 1\ncluster 2\nfounder 3\n",
            "martlet 1\nmember 1\ncluster 2\nfounder x http://h:1 n\n",
            "martlet 1\ncluster 2\nmember 1\n",
        ])
    func corrupt(text: String) throws {
        let disk = SimulatedDisk()
        let directory = try DataDirectory(path: "data", disk: disk)
        disk.plant("data/identity", Array(text.utf8))
        #expect(
            throws: StorageError.corrupt(
                file: "data/identity", offset: 0, reason: "it does not name a member and a cluster")
        ) { try directory.identity() }
    }

    @Test("directory: a failing disk is reported when it is bootstrapped")
    func failingDisk() throws {
        let disk = SimulatedDisk()
        let directory = try DataDirectory(path: "data", disk: disk)
        disk.inject(.ioError, onNext: .sync)
        #expect(throws: StorageError.self) { try directory.setIdentity(Self.identity) }
        #expect(try directory.identity() == nil)
    }

    @Test("the identity file of a member that encrypts its backups has the text of release 0.11.0")
    func encryptedIdentity() throws {
        let released = """
            martlet 1
            member 8
            cluster 63
            backups are encrypted, so releases before 0.11.0 must not run this member: see Upgrade.md

            """
        let stored = try #require(StoredIdentity(text: released))
        #expect(stored.encryptsBackups && stored.text == released)
    }
}
