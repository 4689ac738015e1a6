// LogDirectoryTests.swift: a log that does not lie in its data directory is found, and no other is taken for it.
// Belongs here: LogDirectory.swift through data directories. Never here: the log itself (WAL… of StorageTests).

import Glibc
import SimulationDisk
import Storage
import Testing

@testable import Member

@Suite struct LogDirectoryTests {
    private static let identity = StoredIdentity(Identity(clusterID: 1, memberID: 2))
    private static let segment = "0000000000000001.wal"
    private static let place = "/wal/martlet-log"

    /// A start of the server.
    private func start(
        _ disk: SimulatedDisk, _ path: String = "data", folder: String? = "/wal"
    ) throws -> DataDirectory {
        let directory = try DataDirectory(path: path, logFolder: folder, disk: disk)
        try directory.log.renew()
        return directory
    }

    /// A member that has begun, with its log in a folder of its own, or in the directory.
    private func member(_ disk: SimulatedDisk, folder: String? = "/wal") throws {
        let directory = try start(disk, folder: folder)
        try directory.setIdentity(Self.identity)
        disk.plant("\(directory.logPath)/\(Self.segment)", [1])
    }

    /// The error of a start that must fail.
    private func refusal(
        _ disk: SimulatedDisk, _ path: String = "data", folder: String? = "/wal"
    ) throws -> String {
        let before = disk.operations.count
        do {
            _ = try start(disk, path, folder: folder)
        } catch StorageError.logDirectoryMismatch(let reason) {
            let changes = disk.operations[before...].filter { $0.kind != .syncDirectory }
            #expect(changes.allSatisfy { $0.path == path }, "\(changes)")
            return reason
        }
        Issue.record("it started")
        return ""
    }

    private func copy(_ disk: SimulatedDisk, _ from: String, to: String) throws {
        try disk.createDirectory(to)
        for name in try disk.list(from) {
            disk.plant("\(to)/\(name)", disk.contents("\(from)/\(name)"))
        }
    }

    private func remove(_ disk: SimulatedDisk, _ path: String) throws {
        for name in try disk.list(path) { try disk.remove("\(path)/\(name)") }
        try disk.remove(path)
    }

    @Test(
        "separate log: it is created at the flag's path, and found without the flag after power loss"
    )
    func found() throws {
        let disk = SimulatedDisk()
        try member(disk)
        #expect(try disk.list("data") == ["identity", "log"])
        #expect(try disk.list(Self.place) == [Self.segment, "owner"])
        let after = disk.afterCrash(.nothing)
        for folder in ["/wal", nil] {
            let directory = try start(after, folder: folder)
            #expect(directory.logPath == Self.place && directory.log.advice == nil)
            #expect(try directory.identity() == Self.identity)
        }
        // As commands open it
        #expect(try DataDirectory(path: "data", disk: after).logPath == Self.place)
    }

    @Test("separate log: without the flag it lies in the data directory, as a directory")
    func within() throws {
        let disk = SimulatedDisk()
        try member(disk, folder: nil)
        #expect(try disk.list("data/log") == [Self.segment])
    }

    @Test("separate log: an unmounted or empty log disk is reported, and no new log is created")
    func logMissing() throws {
        for isMountPoint in [false, true] {
            let disk = SimulatedDisk()
            try member(disk)
            try remove(disk, Self.place)
            if !isMountPoint { try disk.remove("/wal") }
            for folder in ["/wal", nil, "/other"] {
                let reason = try refusal(disk, folder: folder)
                #expect(
                    reason.hasPrefix("the log of data should be in \(Self.place), but is missing")
                )
            }
            #expect(try disk.exists("/wal") == isMountPoint && !disk.exists(Self.place))
        }
    }

    @Test("separate log: a log without its data directory bootstraps nothing")
    func dataMissing() throws {
        let disk = SimulatedDisk()
        try member(disk)
        try remove(disk, "data")
        let reason = try refusal(disk)
        #expect(
            reason.hasPrefix("\(Self.place) has the log of a member, but data has no member data"))
        // Nor does another member take it
        #expect(try refusal(disk, "other").contains("--wal-dir of its own"))
    }

    @Test(
        "separate log: a copy of the data directory that fell behind is refused, a current one adopts the log"
    )
    func copied() throws {
        let disk = SimulatedDisk()
        try member(disk)
        try copy(disk, "data", to: "copy")
        // Moved with everything: it continues, and the one left behind is the old copy
        var directory: DataDirectory? = try start(disk, "copy")
        #expect(directory?.logPath == Self.place)
        #expect(throws: StorageError.disk(.locked(path: "\(Self.place)/LOCK"))) { try start(disk) }
        directory = nil
        #expect(
            try refusal(disk).contains(
                "does not belong to data in its current state: it was last used with copy"))
        #expect(try refusal(disk, folder: nil).contains("last used with copy"))
        #expect(try start(disk, "copy").logPath == Self.place)
        // An older copy of the log is refused too
        try copy(disk, Self.place, to: "old")
        _ = try start(disk, "copy")
        try copy(disk, "old", to: Self.place)
        #expect(try refusal(disk, "copy").contains("last used with a newer state of it"))
    }

    @Test("separate log: read-only commands do not take ownership of a member's log")
    func commands() throws {
        let disk = SimulatedDisk()
        try member(disk)
        try copy(disk, "data", to: "copy")
        _ = try DataDirectory(path: "copy", disk: disk)
        #expect(try start(disk).logPath == Self.place)
    }

    @Test("separate log: an existing log stays in place, and the advice on moving it works")
    func moved() throws {
        for first in [nil, "/wal"] {
            let disk = SimulatedDisk()
            try member(disk, folder: first)
            let old = first == nil ? "data/log" : Self.place
            var stayed: DataDirectory? = try start(disk, folder: "/new")
            #expect(stayed?.logPath == old)
            #expect(
                stayed?.log.advice?.contains("run mkdir -p /new && mv \(old) /new/martlet-log,")
                    == true)
            stayed = nil
            #expect(try !disk.exists("/new"))
            // When the operator follows the message's advice
            try disk.createDirectory("/new")
            try copy(disk, old, to: "/new/martlet-log")
            try remove(disk, old)
            var moved: DataDirectory? = try start(disk, folder: "/new")
            #expect(moved?.logPath == "/new/martlet-log" && moved?.log.advice == nil)
            #expect(try disk.list("/new/martlet-log").contains(Self.segment))
            moved = nil
            #expect(try start(disk, folder: nil).logPath == "/new/martlet-log")
        }
    }

    @Test("separate log: if two logs exist, neither is chosen")
    func twoLogs() throws {
        let disk = SimulatedDisk()
        try member(disk, folder: nil)
        for path in ["/wal", Self.place] { try disk.createDirectory(path) }
        disk.plant("\(Self.place)/\(Self.segment)", [2])
        #expect(
            try refusal(disk).hasPrefix(
                "data has its log in data/log, but there is one in \(Self.place) too"))
        #expect(try start(disk, folder: nil).logPath == "data/log")
    }

    @Test("separate log: a failed start does not fix the log's location")
    func corrected() throws {
        let disk = SimulatedDisk()
        #expect(try start(disk, folder: nil).logPath == "data/log")
        #expect(try start(disk, folder: "/wrong").logPath == "/wrong/martlet-log")
        try member(disk)
        #expect(try disk.list(Self.place).contains(Self.segment))
    }

    @Test(
        "separate log: after a crash at any moment of a start the next one continues",
        arguments: [Survival.nothing, .everything, .evens, .odds, .random(seed: 7)])
    func crashes(survival: Survival) throws {
        for hasBegun in [false, true] {
            var count = 0
            var isWhole = false
            while !isWhole {
                let disk = SimulatedDisk()
                if hasBegun { try member(disk) }
                disk.crash(afterOperation: disk.operations.count + count)
                do {
                    _ = try start(disk)
                    isWhole = !disk.isCrashed
                } catch {
                    #expect(disk.isCrashed, "\(error)")
                }
                let directory = try start(disk.afterCrash(survival))
                #expect(directory.logPath == Self.place, "after \(count)")
                count += 1
            }
            #expect(count > 10)
        }
    }

    @Test("separate log: a full disk keeps no member from starting")
    func full() throws {
        let disk = SimulatedDisk()
        try member(disk)
        disk.setCapacity(disk.usedBytes)
        #expect(try start(disk).logPath == Self.place)
        disk.setCapacity(.max)
        #expect(try start(disk).logPath == Self.place)
    }

    @Test(
        "separate log: a file that does not say where the log is is an error",
        arguments: [
            "", "martlet log 1\n", "martlet log 2\nmark 1\nwith /a\n",
            "martlet log 1\nmark\nwith /a\n",
            "martlet log 1\nmark x\nwith /a\n", "martlet log 1\nmark 1\nwith \n",
            "martlet log 1\nmark 1\nwith /a",
        ])
    func corrupt(text: String) throws {
        let disk = SimulatedDisk()
        try member(disk)
        disk.plant("data/log", Array(text.utf8))
        #expect(
            throws: StorageError.corrupt(
                file: "data/log", offset: 0, reason: "it does not say where the log is")
        ) { try start(disk) }
    }

    @Test("separate log: a path with spaces and newlines round-trips")
    func path() {
        let mark = LogMark(marks: [.max, 1], location: "/a b\nwith c\n/d")
        #expect(LogMark(text: mark.text) == mark)
    }

    @Test("separate log: a restore puts it there, also after one that was interrupted")
    func restored() throws {
        let disk = SimulatedDisk()
        for _ in 0..<2 {
            let directory = try DataDirectory(unfinished: "data", logFolder: "/wal", disk: disk)
            #expect(try disk.list(directory.logPath) == ["owner"])
            disk.plant("\(directory.logPath)/\(Self.segment)", [1])
        }
        #expect(throws: StorageError.unfinished(directory: "data")) { try start(disk) }
        let directory = try DataDirectory(unfinished: "data", logFolder: "/wal", disk: disk)
        try directory.setIdentity(Self.identity)
        try directory.markFinished()
        disk.plant("\(Self.place)/\(Self.segment)", [1])
        // Another store does not take the place of its log
        #expect(throws: StorageError.self) {
            try DataDirectory(unfinished: "other", logFolder: "/wal", disk: disk)
        }
        #expect(try !disk.exists("other/UNFINISHED"))
        #expect(throws: StorageError.occupied(directory: "data")) {
            try DataDirectory(unfinished: "data", logFolder: "/wal", disk: disk)
        }
    }
}
