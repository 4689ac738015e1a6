// KineSupport.swift: a temporary folder, kine's table in it, and a source's content as text.
// Belongs here: what several suites need. Never here: dqlite's files (DqliteWriter.swift), expectations.

import Foundation
import Storage
import Testing

@testable import Offline

/// A fresh folder, removed with everything in it when the last reference goes.
final class KineFolder {
    let path = NSTemporaryDirectory() + "martlet-kine-\(UUID().uuidString)"

    init() throws {
        try FileManager.default.createDirectory(atPath: path, withIntermediateDirectories: true)
    }

    deinit {
        #expect(throws: Never.self) { try FileManager.default.removeItem(atPath: path) }
    }

    func write(_ bytes: [UInt8], to name: String) throws {
        try Data(bytes).write(to: URL(fileURLWithPath: "\(path)/\(name)"))
    }

    /// Goes on with a file, as its server does.
    func append(_ bytes: [UInt8], to name: String) throws {
        let file = try PosixDisk().open("\(path)/\(name)", create: false)
        try bytes.withUnsafeBytes { try file.write($0, at: try file.size()) }
    }

    func bytes(_ name: String) throws -> [UInt8] {
        Array(try Data(contentsOf: URL(fileURLWithPath: "\(path)/\(name)")))
    }

    func copy(_ name: String, to other: String) throws {
        try write(bytes(name), to: other)
    }

    /// Makes a database, and closes it.
    func make(_ name: String, _ statements: [String]) throws {
        let connection = try Connection(path: "\(path)/\(name)")
        try connection.execute(
            (["PRAGMA synchronous = OFF"] + statements).joined(separator: ";"))
    }

    var names: [String] {
        get throws { try FileManager.default.contentsOfDirectory(atPath: path).sorted() }
    }

    /// What an import finds in this folder, or in one of its files.
    func open(_ name: String? = nil) throws -> KineSource? {
        let source = name.map { "\(path)/\($0)" } ?? path
        return try KineSource.open([source], beside: path, disk: PosixDisk())
    }

    /// What an import finds if it reports no corruption.
    func openWithoutCorruption(_ name: String? = nil) -> KineSource? {
        do {
            let source = try open(name)
            return source?.summary.corruption == KineCorruption() ? source : nil
        } catch {
            return nil
        }
    }

    /// The error with which an import of this folder fails.
    func refusal(_ name: String? = nil) -> String {
        do {
            return try open(name) == nil ? "unknown" : ""
        } catch {
            return "\(error)"
        }
    }
}

/// The table as k8s-dqlite makes it today; rows are what the servers write.
enum KineTable {
    static let create = """
        CREATE TABLE kine(id INTEGER PRIMARY KEY AUTOINCREMENT, name TEXT NOT NULL, created INTEGER,
        deleted INTEGER, create_revision INTEGER NOT NULL, prev_revision INTEGER, lease INTEGER,
        value BLOB, old_value BLOB);
        CREATE UNIQUE INDEX kine_name_index ON kine(name, id DESC, deleted);
        PRAGMA user_version = 65536
        """

    static func make(_ key: String, _ value: String, previous: Int = 0, lease: Int = 0) -> String {
        """
        INSERT INTO kine(name, created, deleted, create_revision, prev_revision, lease, value) \
        VALUES('\(key)', 1, 0, 0, \(previous), \(lease), CAST('\(value)' AS BLOB))
        """
    }

    static func update(
        _ key: String, _ value: String, made: Int, previous: Int, lease: Int = 0
    ) -> String {
        """
        INSERT INTO kine(name, created, deleted, create_revision, prev_revision, lease, value) \
        VALUES('\(key)', 0, 0, \(made), \(previous), \(lease), CAST('\(value)' AS BLOB))
        """
    }

    static func delete(_ key: String, made: Int, previous: Int) -> String {
        """
        INSERT INTO kine(name, created, deleted, create_revision, prev_revision, lease) \
        VALUES('\(key)', 0, 1, \(made), \(previous), 0)
        """
    }
}

extension KineRow {
    /// "key=value created/changed v version ttl seconds".
    fileprivate var text: String {
        let key = String(decoding: key, as: UTF8.self)
        let value = String(decoding: value, as: UTF8.self)
        let lease = timeToLive > 0 ? " ttl \(timeToLive)" : ""
        return isDeleted
            ? "\(key) deleted at \(revision)"
            : "\(key)=\(value) \(createRevision)/\(revision) v\(version)\(lease)"
    }
}

extension KineContent {
    var texts: [String] {
        get throws {
            var texts: [String] = []
            try forEachKey { texts.append($0.text) }
            return texts
        }
    }

    var history: [String] {
        get throws {
            var texts: [String] = []
            try forEachChange { texts.append($0.text) }
            return texts
        }
    }
}
