// AuditTests.swift: the content and the output of the audit log.
// Belongs here: what is shown and what never is, the bounds of the buffer, rotation.
// Never here: which calls are logged (Tests/Conformance/test_audit.py).

import Foundation
import Logging
import Synchronization
import Testing
import Transport

@testable import Calls
@testable import Etcd
@testable import Machine
@testable import Member
@testable import MemberTestSupport
@testable import Server
@testable import Services
@testable import Settings

@Suite struct AuditTests {
    private static func folder() throws -> String {
        let path = NSTemporaryDirectory() + "martlet-audit-\(UUID().uuidString)"
        try FileManager.default.createDirectory(atPath: path, withIntermediateDirectories: true)
        return path
    }

    private func text(_ bytes: [UInt8]) -> String { String(decoding: bytes, as: UTF8.self) }

    private func subject(_ method: Etcd.Method, _ request: some WireMessage) -> String {
        text(AuditSubject.fields(of: method, request.encoded()))
    }

    @Test("subject: keys and sizes are shown, values never")
    func subjects() {
        let put = PutRequest(key: "k", value: "secret-value", lease: 7)
        #expect(subject(.put, put) == #""key":"k","value_bytes":12,"lease":7"#)
        let txn = TxnRequest(
            compare: [Compare(key: "k", operand: .value("secret-value"))],
            success: [.put(put), .range(RangeRequest(key: "a", rangeEnd: "b"))],
            failure: [.txn(TxnRequest(success: [.put(put)]))])
        let shown = subject(.txn, txn)
        #expect(!shown.contains("secret"))
        #expect(shown.contains(#""success":[{"op":"put","key":"k","value_bytes":12,"lease":7}"#))
        #expect(shown.contains(#"{"op":"range","key":"a","range_end":"b"}"#))
        #expect(
            subject(.range, RangeRequest(key: "a", rangeEnd: "\0", revision: 5, serializable: true))
                == #""key":"a","range_end":"\u0000","revision":5,"serializable":true"#)
        #expect(AuditSubject.fields(of: .put, [0xff, 0xff]).isEmpty)
    }

    @Test("subject: locks, elections and streamed lists show their keys, and no method traps")
    func otherServices() {
        #expect(
            subject(.rangeStream, RangeRequest(key: "a", rangeEnd: "b"))
                == #""key":"a","range_end":"b""#)
        #expect(subject(.lock, LockRequest(name: "l", lease: 7)) == #""name":"l","lease":7"#)
        #expect(subject(.unlock, UnlockRequest(key: "l/7")) == #""key":"l/7""#)
        #expect(
            subject(.campaign, CampaignRequest(name: "e", lease: 7, value: "secret"))
                == #""name":"e","value_bytes":6,"lease":7"#)
        let leader = LeaderKey(name: "e", key: "e/7", revision: 2, lease: 7)
        #expect(
            subject(.proclaim, ProclaimRequest(leader: leader, value: "secret"))
                == #""key":"e/7","value_bytes":6"#)
        #expect(subject(.resign, ResignRequest(leader: leader)) == #""key":"e/7""#)
        for method in [Etcd.Method.leader, .observe] {
            #expect(subject(method, LeaderRequest(name: "e")) == #""name":"e""#)
        }
        for method in Etcd.Method.allCases { _ = AuditSubject.fields(of: method, []) }
    }

    @Test("subject: a transaction of many operations shows some, and says how many there are")
    func manyOperations() {
        let txn = TxnRequest(
            success: (0..<100).map { .put(PutRequest(key: Bytes("k\($0)"))) })
        let shown = subject(.txn, txn)
        #expect(shown.contains(#""k31""#) && !shown.contains(#""k32""#))
        #expect(shown.contains(#""operations":100"#))
    }

    // With a bound for each list of each nested transaction alone, a line can have 9 MB.
    @Test("subject: a line stays short, however transactions are nested and keys are written")
    func nestedOperations() {
        let key = Bytes([UInt8](repeating: 1, count: 1024))
        let range = RequestOp.range(RangeRequest(key: key, rangeEnd: key))
        let list = Array(repeating: range, count: 24)
        let nested = RequestOp.txn(TxnRequest(success: list, failure: list))
        let txn = TxnRequest(success: Array(repeating: nested, count: 15))
        #expect(txn.encoded().count > 1_400_000)
        let long = subject(.txn, txn)
        #expect(long.utf8.count < 32 << 10)
        #expect(long.hasSuffix(#""operations":735"#))
        // Those in a nested transaction are counted with those around it.
        let short = RequestOp.txn(TxnRequest(success: [.put(PutRequest(key: "k"))]))
        let many = subject(.txn, TxnRequest(success: Array(repeating: short, count: 20)))
        #expect(many.components(separatedBy: #""op":"#).count == 33)
        #expect(many.hasSuffix(#""operations":40"#))
    }

    @Test("keys: binary keys are encoded, long ones are truncated, and none breaks the line")
    func keys() {
        #expect(
            subject(.deleteRange, DeleteRangeRequest(key: Bytes([0xff, 0x01])))
                == #""key_hex":"ff01""#)
        let long = subject(
            .deleteRange, DeleteRangeRequest(key: Bytes(String(repeating: "k", count: 5000))))
        #expect(long.utf8.count < 1200 && long.contains(#""key_bytes":5000"#))
        let forged = subject(.put, PutRequest(key: "a\",\"code\":\"OK\"}\n{"))
        #expect(!forged.contains("\n") && forged.contains(#"\"code\""#))
    }

    @Test("record: one line of JSON with its fields in order")
    func record() {
        var record = AuditRecord(rpc: "/etcdserverpb.KV/Put", remote: "127.0.0.1:9")
        record.subject = AuditSubject.fields(of: .put, PutRequest(key: "k").encoded())
        record.requestBytes = 3
        record.responseBytes = 30
        record.microseconds = 120
        record.code = .ok
        #expect(
            text(record.line(at: WallTime(millisecondsSince1970: 0)))
                == #"{"ts":"1970-01-01T00:00:00.000Z","event":"call","rpc":"/etcdserverpb.KV/Put","#
                + #""remote":"127.0.0.1:9","key":"k","value_bytes":0,"request_bytes":3,"#
                + #""response_bytes":30,"micros":120,"code":"OK"}"# + "\n")
        record.user = "alice"
        record.certificate = "client"
        record.error = "no \"such\""
        let full = text(record.line(at: WallTime(millisecondsSince1970: 0)))
        #expect(full.contains(#""user":"alice","certificate":"client","key""#))
        #expect(full.hasSuffix(#""error":"no \"such\""}"# + "\n"))
    }

    @Test(
        "response: the line of a change reports its revision, and whether a transaction succeeded")
    func responses() throws {
        let path = try Self.folder() + "/audit"
        let log = try AuditLog(.file(path: path), rotation: .never) { _ in }
        let settings = ObserverSettings(
            audit: log, logger: Logger(label: "test"), failedLogins: Counter())
        let observer = CallObserver(settings) { _ in nil }
        let rig = try RouterRig()
        let txn = TxnRequest(
            compare: [Compare(target: .value, key: "k", operand: .value("other"))],
            failure: [.put(PutRequest(key: "l"))])
        let calls: [(method: Etcd.Method, message: [UInt8])] = [
            (.put, PutRequest(key: "k").encoded()), (.txn, txn.encoded()),
            (.put, PutRequest().encoded()), (.range, RangeRequest(key: "k").encoded()),
        ]
        for (method, message) in calls {
            let call = CountedCall()
            observer.received(call, method, message)
            rig.router.receive(call, method, message)
            rig.settle()
            observer.finished(call, method, try #require(call.finalStatus).code, now: 0)
        }
        log.stop(within: patienceNanoseconds)
        let lines = try String(contentsOfFile: path, encoding: .utf8).split(separator: "\n")
        try #require(lines.count == 4)
        #expect(lines[0].hasSuffix(#""code":"OK","revision":2}"#))
        #expect(lines[1].hasSuffix(#""code":"OK","revision":3,"succeeded":false}"#))
        #expect(lines[2].contains(#""error":"#) && !lines[2].contains("revision"))
        #expect(lines[3].hasSuffix(#""code":"OK"}"#))
    }

    @Test("expiry: a lease expiry reports the deleted keys once it is committed")
    func expiry() throws {
        // Given two leases, one with more keys than are shown, and 43 revisions
        let rig = try ReplicaRig.started()
        var reported: [LeaseExpiry] = []
        rig.replica.leaseExpired = { reported.append($0) }
        for id in [5, 6] as [Int64] { rig.send(.leaseGrant(LeaseGrantRequest(ttl: 10, id: id))) }
        for key in ["b", "a"] { rig.send(.put(key, "secret", lease: 5)) }
        for number in 0..<40 { rig.send(.put("k\(number)", "secret", lease: 6)) }
        rig.settle()
        // When they expire, then nothing is reported before the log has it
        rig.turn(after: 10_000)
        #expect(reported.isEmpty)
        rig.settle()
        try #require(reported.map(\.lease) == [5, 6])
        #expect(reported.map(\.revision) == [44, 45])
        #expect(reported[1].keyCount == 40 && reported[1].keys.count == LeaseExpiry.keysMax)
        let line = text(AuditRecord.expired(reported[0], at: WallTime(millisecondsSince1970: 0)))
        #expect(
            line == #"{"ts":"1970-01-01T00:00:00.000Z","event":"expired","lease":5,"revision":44,"#
                + #""count":2,"keys":[{"key":"a"},{"key":"b"}]}"# + "\n")
    }

    @Test("log: its directory is created with private permissions if the parent exists")
    func directory() throws {
        let folder = try Self.folder() + "/audit"
        let path = folder + "/log"
        let log = try AuditLog(.file(path: path), rotation: .never) { Issue.record("\($0)") }
        log.write(Array("line\n".utf8))
        log.stop(within: patienceNanoseconds)
        #expect(try String(contentsOfFile: path, encoding: .utf8) == "line\n")
        let mode = try FileManager.default.attributesOfItem(atPath: folder)[.posixPermissions]
        #expect(mode as? Int == 0o700)
        let failure = FileFailure(description: "\(folder)/a/b: no such file or directory")
        #expect(throws: failure) {
            try AuditLog(.file(path: folder + "/a/b/log"), rotation: .never) { _ in }
        }
    }

    @Test("log: what does not fit is dropped, counted and reported")
    func dropped() throws {
        let path = try Self.folder() + "/audit"
        let log = try AuditLog(.file(path: path), rotation: .never) { _ in }
        let line = Array(String(repeating: "x", count: (1 << 20) - 1).utf8) + [10]
        // More than fits at once, as fast as possible: the writer may or may not keep up.
        for _ in 0..<200 { log.write(line) }
        log.stop(within: patienceNanoseconds)
        let lines = try String(contentsOfFile: path, encoding: .utf8).split(separator: "\n")
        let kept = lines.filter { $0.hasPrefix("x") }
        let reported = lines.filter { $0.hasPrefix("{") }.compactMap { line in
            line.split(separator: "\"count\":").last.flatMap { UInt64($0.dropLast()) }
        }
        #expect(kept.allSatisfy { $0.utf8.count == (1 << 20) - 1 })
        #expect(UInt64(kept.count) + log.droppedLines == 200)
        #expect(reported.reduce(0, +) == log.droppedLines)
    }

    @Test("log: a failing output drops lines without stopping the process, and is reported once")
    func failing() throws {
        let failures = Mutex<[String]>([])
        let log = try AuditLog(.file(path: "/dev/full"), rotation: .never) { reason in
            failures.withLock { $0.append(reason) }
        }
        for _ in 0..<3 { log.write(Array("line\n".utf8)) }
        log.stop(within: patienceNanoseconds)
        #expect(log.droppedLines == 3)
        #expect(failures.withLock { $0.count } == 1)
    }

    @Test("file: rotation keeps as many old files as it should, and no line is cut")
    func rotation() throws {
        let path = try Self.folder() + "/f"
        let file = try RotatingFile(path, rotation: Rotation(bytesMax: 100, backups: 2))
        for number in 0..<20 {
            #expect(file.write(Array("line \(number) \(String(repeating: "-", count: 20))\n".utf8)))
        }
        let folder = (path as NSString).deletingLastPathComponent
        let names = try FileManager.default.contentsOfDirectory(atPath: folder).sorted()
        #expect(names == ["f", "f.1", "f.2"])
        var numbers: [Int] = []
        for name in ["f.2", "f.1", "f"] {
            let lines = try String(contentsOfFile: "\(folder)/\(name)", encoding: .utf8)
                .split(separator: "\n")
            #expect(lines.reduce(0) { $0 + $1.utf8.count + 1 } <= 100)
            numbers += lines.compactMap { Int($0.split(separator: " ")[1]) }
        }
        #expect(numbers == Array((20 - numbers.count)..<20))
    }

    @Test("file: after somebody moved it away, lines go into a new one")
    func reopen() throws {
        let path = try Self.folder() + "/f"
        let file = try RotatingFile(path)
        #expect(file.write(Array("1\n".utf8)))
        try FileManager.default.moveItem(atPath: path, toPath: path + ".old")
        #expect(file.write(Array("2\n".utf8)))
        try file.reopen()
        #expect(file.write(Array("3\n".utf8)))
        #expect(try String(contentsOfFile: path + ".old", encoding: .utf8) == "1\n2\n")
        #expect(try String(contentsOfFile: path, encoding: .utf8) == "3\n")
        let mode = try FileManager.default.attributesOfItem(atPath: path)[.posixPermissions]
        #expect(mode as? Int == 0o600)
    }

    @Test("slow lines: ten a second, and the next one says how many were left out")
    func rate() {
        var rate = LineRate()
        let admitted = (0..<25).compactMap { _ in rate.admit(at: 5) }
        #expect(admitted == Array(repeating: 0, count: 10))
        #expect(rate.admit(at: 2_000_000_000) == 15)
        #expect(rate.admit(at: 2_000_000_001) == 0)
    }

    @Test("durations are written as etcd's log writes them")
    func durations() {
        #expect(DurationText.text(1_234_567_890) == "1.234567s")
        #expect(DurationText.text(345_678_901) == "345.678ms")
        #expect(DurationText.text(12_005) == "12.005µs")
    }
}
