// SQLEntry.swift: any bytes as an SQL statement, and as the output of an SQL worker.
// Belongs here: a small store with secrets, and what counts as a finding. Never here: statements that are known to
// crash SQLite, which only a worker process survives (Tests/Conformance/hostile_sql.py).

import Storage

@testable import Etcd
@testable import Member
@testable import MemberTestSupport
@testable import Query
@testable import V2Store

/// Stored only where the views do not look: in a user of API v3 and in a key of API v2.
private let secret = "hidden-7f3a"

private let image: [UInt8] = {
    do {
        let rig = try ReplicaRig.started()
        var v2 = V2Command(.put, path: V2Path(.keys, text: "/a".utf8))
        v2.value = Bytes(secret)
        for body in [
            ReplicaRequest.Body.put("/a/1", "one"), .put("/a/2", "{}"), .put("/a/1", "x\0\u{1b}"),
            .put("/b", String(repeating: "long", count: 3000)), .delete("/a/2"), .v2(v2),
            .auth(.addUser(AuthUserAddRequest(name: secret))),
        ] { _ = rig.ask(body) }
        var image: [UInt8] = []
        _ = try rig.pages.openSnapshot().read(pages: .max, into: &image)
        precondition(image.ranges(of: secret.utf8).count >= 2, "the secrets were not stored")
        return image
    } catch {
        preconditionFailure("the store failed: \(error)")
    }
}()

/// Runs one input as a statement.
///
/// A trap, an invalid message or a leaked secret is the finding.
func fuzzSQL(_ input: [UInt8]) {
    // libFuzzer can learn the secret from comparisons, and a statement may return its own text.
    guard !input.contains(secret.utf8.prefix(4)) else { return }
    let pages = ArrayPages(image)
    let job = QueryJob(
        sql: String(decoding: input, as: UTF8.self), pageCount: pages.pageCount,
        memoryBytesMax: 2 << 20)
    var checks = 0
    let engine = QueryEngine(job, on: pages) {
        checks += 1
        return checks < 20
    }
    drain(engine) { part in
        precondition(!part.contains(secret.utf8), "a hidden table was read")
        do throws(WireError) {
            _ = try QueryPart(decoding: part)
        } catch {
            preconditionFailure("an invalid response message: \(error)")
        }
    }
}

/// Has a worker send one input.
///
/// A trap or an unbounded allocation is the finding.
func fuzzSQLWorker(_ input: [UInt8]) {
    do throws(QueryFailure) {
        drain(try WorkerSession(QueryJob(), on: ArrayPages(image), in: ScriptedWorker(input))) {
            precondition(!$0.isEmpty, "an empty response message")
        }
    } catch {
        preconditionFailure("a scripted worker did not start: \(error)")
    }
}

/// Checks the first messages of a response, and its failure if there is one.
private func drain(_ execution: any QueryExecution, _ check: ([UInt8]) -> Void) {
    do throws(QueryFailure) {
        for _ in 0..<8 {
            guard let part = try execution.next() else { return }
            check(part)
        }
    } catch {
        switch error {
        case .store: preconditionFailure("a query blamed the store: \(error)")
        case .refused(let reason), .limitExceeded(let reason):
            precondition(!reason.contains(secret), "an error quotes a hidden table")
        case .tooMany, .stopped, .crashed, .unavailable: break
        }
    }
}
