// CallObserverTests.swift: which messages of a stream the audit log records.
// Belongs here: Audit/CallObserver.swift alone. Never here: the lines (AuditTests.swift), whole calls
// (Tests/Conformance/test_audit.py).

import Foundation
import Logging
import Testing
import Transport

@testable import Etcd
@testable import MemberTestSupport
@testable import Server
@testable import Settings

@Suite struct CallObserverTests {
    @Test("audit: only watch creation is logged, wherever it appears in the message")
    func watches() throws {
        let path = NSTemporaryDirectory() + "martlet-observer-\(UUID().uuidString)"
        let log = try AuditLog(.file(path: path), rotation: .never) { Issue.record("\($0)") }
        let settings = ObserverSettings(
            audit: log, logger: Logger(label: "test"), failedLogins: Counter())
        let observer = CallObserver(settings) { _ in nil }
        let call = CountedCall()
        let plain = WatchRequest.create(WatchCreateRequest(key: "plain")).encoded()
        let hidden = WatchRequest.create(WatchCreateRequest(key: "hidden")).encoded()
        // A field of a newer release: number 15, a varint.
        for message in [
            plain, [15 << 3, 1] + hidden, WatchRequest.progress.encoded(),
            WatchRequest.cancel(WatchCancelRequest(watchID: 1)).encoded(),
        ] {
            observer.received(call, .watch, message)
        }
        log.stop(within: patienceNanoseconds)
        let lines = try String(contentsOfFile: path, encoding: .utf8).split(separator: "\n")
        #expect(lines.count == 2)
        #expect(lines.first?.contains(#""key":"plain""#) == true)
        #expect(lines.last?.contains(#""key":"hidden""#) == true)
    }
}
