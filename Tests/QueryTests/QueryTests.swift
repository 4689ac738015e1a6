// QueryTests.swift: SQL on the published store: what the views say, what a condition costs, what is refused.
// Belongs here: responses of one store. Never here: calls and the shell (Tests/Conformance/test_shell.py).

import Storage
import Testing

@testable import Etcd
@testable import Member
@testable import MemberTestSupport
@testable import Query

@Suite struct QueryTests {
    /// Two keys that live, one that was deleted, and one that came back.
    private func rig() throws -> ReplicaRig {
        let rig = try ReplicaRig.started()
        for body in [
            ReplicaRequest.Body.put("/a/1", "one"), .put("/a/2", "two"), .put("/a/1", "more"),
            .put("/b/1", "x\0\u{1b}"), .delete("/b/1"), .put("/b/1", "y"), .put("/c", "gone"),
            .delete("/c"),
        ] { _ = rig.ask(body) }
        return rig
    }

    @Test("keys and history: every key as it is, every change, by key and by revision")
    func views() throws {
        let rig = try rig()
        #expect(
            try rig.query(
                "SELECT key, value, create_revision, mod_revision, version, lease, size FROM keys")
                == [
                    "key value create_revision mod_revision version lease size",
                    "/a/1 more 2 4 2 - 4",
                    "/a/2 two 3 3 1 - 3", "/b/1 y 7 7 1 - 1",
                ])
        #expect(try rig.query("SELECT count(*), max(mod_revision) FROM history").last == "8 9")
        #expect(
            try rig.query("SELECT prefix('/a/b', 9223372036854775807), prefix('/a/b', -1)").last
                == "/a/ /")
        #expect(
            try rig.query(
                "SELECT mod_revision, value, deleted FROM history WHERE key = '/b/1' ORDER BY 1"
            ).dropFirst()
                == ["5 x\\x00\\x1b 0", "6 - 1", "7 y 0"])
        #expect(
            try rig.query(
                "SELECT key FROM history WHERE mod_revision > 6 ORDER BY mod_revision DESC"
            ).dropFirst()
                == ["/c", "/c", "/b/1"])
        #expect(
            try rig.query("SELECT prefix, keys, bytes FROM prefixes ORDER BY prefix").dropFirst()
                == [
                    "/ 0 0", "/a/ 2 15", "/b/ 1 5",
                ])
    }

    @Test(
        "functions: the reimplemented ones return the same as SQLite's own",
        arguments: [
            (
                "instr('aäb', 'b'), instr(x'61c3a462', x'62'), instr('x', ''), instr('x', 'y')",
                "3 4 1 0"
            ),
            ("instr('x', NULL), replace('x', 'x', NULL), trim(NULL, 'x')", "- - -"),
            ("replace('abcab', 'ab', 'x'), replace('a', '', 'b'), replace(55, 5, 1)", "xcx a 11"),
            ("(SELECT sum(value) FROM json_each('[1, 2]')), count(*) FROM json_tree('[1]')", "3 2"),
            ("trim('äxä', 'ä'), ltrim('xyx', 'x'), rtrim('xyx', 'x'), trim(' x ')", "x yx xy x"),
            ("length(replace('aa', 'a', '')), length(trim('aa', 'a')), trim('x', '')", "0 0 x"),
        ])
    func functions(_ calls: String, _ response: String) throws {
        #expect(try ReplicaRig.started().query("SELECT " + calls).last == response)
    }

    @Test("WITH: its names are sources like others, also when no column is asked for")
    func with() throws {
        let rig = try rig()
        for name in ["p", "log"] {
            #expect(
                try rig.query(
                    "WITH \(name) AS (SELECT DISTINCT prefix(key, 3) FROM keys) SELECT count(*) FROM \(name)"
                ).last == "2")
        }
    }

    @Test("prefixes: long ones are counted together")
    func longPrefix() throws {
        let rig = try ReplicaRig.started()
        _ = rig.ask(.put("/" + String(repeating: "a", count: 300) + "/1", "one"))
        #expect(try rig.query("SELECT prefix, keys FROM prefixes").last == "(others) 1")
    }

    @Test("kine: the rows that queries for k8s-dqlite and kine expect")
    func kine() throws {
        #expect(
            try rig().query("SELECT * FROM kine WHERE name = '/b/1' ORDER BY id") == [
                "id name created deleted create_revision prev_revision lease value old_value",
                "5 /b/1 1 0 0 0 0 x78001b -", "6 /b/1 0 1 5 5 0 - x78001b",
                "7 /b/1 1 0 0 6 0 x79 -",
            ])
    }

    @Test(
        "conditions: indexed and unindexed conditions return the same rows",
        arguments: [
            "key = '/a/1'", "key = x'2f612f31'", "key LIKE '/a/%'", "key GLOB '/a/*'",
            "key > '/a/1' AND key < '/b'",
            "key IN ('/a/1', '/b/1')", "key LIKE '/A/%'", "mod_revision = 4", "mod_revision > 3.5",
            "mod_revision <= 4",
            "mod_revision < 9223372036854775807", "mod_revision > 3 AND key LIKE '/b%'",
            "key_bytes >= x'2f62'",
        ])
    func conditions(_ condition: String) throws {
        let rig = try rig()
        for view in ["keys", "history"] {
            let plain = condition.replacing("mod_revision", with: "+mod_revision")
                .replacing("key_bytes", with: "+key_bytes").replacing("x'2f612f31'", with: "'/a/1'")
                .replacing("key ", with: "+key ")
            let sql = "SELECT key, mod_revision FROM \(view) WHERE "
            #expect(
                try rig.query(sql + condition + " ORDER BY 2")
                    == rig.query(sql + plain + " ORDER BY 2"))
        }
    }

    @Test("prefixes: SELECT finds them by the index of keys")
    func index() throws {
        let rig = try rig()
        for view in ["keys", "history"] {
            let plan = try rig.query(
                "EXPLAIN QUERY PLAN SELECT value FROM \(view) WHERE key LIKE '/registry/pods/%'")
            #expect(
                plan.last?.contains("c.key >= CAST(?1 AS BLOB) AND c.key < CAST(?2 AS BLOB)")
                    == true)
        }
    }

    @Test(
        "refusals: nothing is written, and nothing read but the views",
        arguments: [
            ("DELETE FROM keys", "may not be modified"), ("CREATE TEMP TABLE x(y)", "read-only:"),
            ("ATTACH '/etc/passwd' AS x", "read-only:"),
            ("PRAGMA hard_heap_limit = 1", "read-only:"),
            ("SELECT * FROM auth_user", "no table auth_user"),
            ("SELECT * FROM sqlite_dbpage", "no such table"),
            (
                "SELECT ncell FROM (SELECT 1 AS ncell) FULL JOIN dbstat USING(ncell)",
                "no such table"
            ),
            ("SELECT count(*) FROM auth_user", "no such table"),
            ("SELECT count(*) FROM pragma_table_info('auth_user')", "read-only:"),
            ("SELECT hash FROM (SELECT NULL AS hash) FULL JOIN auth_user USING(hash)", "no "),
            ("SELECT json_patch('{}', '{}')", "not allowed"),
            ("SELECT trim('x', hex(zeroblob(501)))", "at most 1000 bytes"),
            ("VACUUM INTO ''", "read-only:"),
            ("WITH keys AS (SELECT * FROM auth_user) SELECT * FROM keys", "no table auth_user"),
            ("SELECT load_extension('x')", "not allowed"), ("SELECT 1; SELECT 2", "one statement"),
            ("SELECT", "incomplete input"), ("SELECT x FROM keys", "no such column"),
        ])
    func refusals(_ sql: String, _ reason: String) throws {
        let rig = try ReplicaRig.started()
        #expect {
            try rig.query(sql)
        } throws: {
            guard case .refused(let text) = $0 as? QueryFailure else { return false }
            return text.contains(reason)
        }
    }

    private static let endless =
        "WITH RECURSIVE n(x) AS (SELECT 1 UNION ALL SELECT x + 1 FROM n) SELECT x FROM n"

    @Test("bounds: memory, time, and how many run")
    func bounds() throws {
        let rig = try ReplicaRig.started()
        #expect {
            try rig.query(Self.endless + " ORDER BY x", memoryBytesMax: 4 << 20)
        } throws: {
            if case .limitExceeded = $0 as? QueryFailure { true } else { false }
        }
        let places = QuerySlots()
        var open = try (0..<4).map { _ in
            try Query(Self.endless + " WHERE x < 0", on: rig.pages, in: places)
        }
        #expect(throws: QueryFailure.tooMany) { try Query("SELECT 1", on: rig.pages, in: places) }
        open[0].stop()
        #expect(open[0].next() == nil && open[0].failure == .stopped)
        open.removeAll()
        #expect(try Query("SELECT 1", on: rig.pages, in: places).next() != nil)
    }

    @Test("state: a query reads the state that was committed when it was admitted")
    func pinnedState() throws {
        let rig = try rig()
        let query = try Query("SELECT count(*) FROM keys", on: rig.pages, in: QuerySlots())
        _ = rig.ask(.put("/later", "x"))
        #expect(try QueryPart(decoding: try #require(query.next())).values == [.integer(3)])
    }

    @Test("corruption: a query that needs a corrupt page fails with the store's error")
    func corruptPage() throws {
        let rig = try ReplicaRig.started()
        _ = rig.ask(.put("/long", String(repeating: "x", count: 40_000)))
        _ = rig.ask(.put("/short", "x"))
        while try !rig.checkpointStep(pages: 64) { rig.settle() }
        let page = rig.pages.committedState.pageCount - 3
        let corrupt = try rig.restarted(corrupting: page)
        #expect(try corrupt.query("SELECT count(*) FROM keys").last == "2")
        #expect {
            try corrupt.query("SELECT value FROM keys")
        } throws: {
            if case .store(.corruptPage(page, _)) = $0 as? QueryFailure { true } else { false }
        }
    }

    @Test("errors: a stored value in a message stays on one line of bounded length")
    func quotedValue() throws {
        let rig = try ReplicaRig.started()
        _ = rig.ask(.put("/a", "x\rError: forged\n" + String(repeating: "y", count: 5000)))
        #expect {
            try rig.query("SELECT json_extract('{}', value) FROM keys")
        } throws: {
            guard case .refused(let text) = $0 as? QueryFailure else { return false }
            return text.contains("x\\x0dError: forged\\x0ay") && text.utf8.count < 1100
        }
    }
}
