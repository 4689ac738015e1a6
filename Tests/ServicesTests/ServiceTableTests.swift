// ServiceTableTests.swift: dispatch of a message to its handler, and calls that wait for a token.
// Belongs here: ServiceTable and WaitingCalls alone. Never here: what the functions do.

import Testing

@testable import Calls
@testable import Etcd
@testable import Member
@testable import MemberTestSupport
@testable import Services

@Suite struct ServiceTableTests {
    @Test("each method is served by the one service that names it, with its own message")
    func dispatch() throws {
        var heard: [String] = []
        let others = Method.allCases.filter { $0 != .put && $0 != .status }
        let table = ServiceTable([
            [
                .put: MethodHandler { (_, put: PutRequest, message: [UInt8]) in
                    heard.append("\(put.key.count) of \(message.count)")
                },
                .status: MethodHandler { _ in heard.append("status") },
            ],
            Dictionary(
                uniqueKeysWithValues: others.map { method in
                    (method, MethodHandler { _ in heard.append("\(method)") })
                }),
        ])
        let call = FakeCall()
        try table[.put].receive(call, .put, PutRequest(key: "abc").encoded())
        try table[.status].receive(call, .status, [1, 2, 3])
        try table[.query].receive(call, .query, [])
        #expect(heard == ["3 of 5", "status", "query"])
    }

    @Test("a malformed message reaches no handler")
    func unreadable() {
        let handler = MethodHandler { (_, _: PutRequest) in Issue.record("the handler was called") }
        let error = #expect(throws: CallFailure.self) {
            try handler.receive(FakeCall(), .put, [0xff])
        }
        #expect(error?.status.code == .internal)
    }

    @Test("a malformed message gets grpc-go's text for its kind of call")
    func malformedText() throws {
        let rig = try RouterRig()
        let stream = "grpc: failed to unmarshal the received message: "
        let prefixes: [Method: String] = [
            .put: "grpc: error unmarshalling request: ", .watch: stream, .leaseKeepAlive: stream,
            .observe: stream,
        ]
        for (method, prefix) in prefixes {
            let status = try #require(rig.call(method, [0xff]).status)
            #expect(status.code == .internal && status.message.hasPrefix(prefix), "\(method)")
        }
    }

    @Test("calls that wait for their token keep their messages in order, within one bound for all")
    func waiting() throws {
        var waiting = WaitingCalls(MemoryAccount())
        let calls = (0..<3).map { _ in FakeCall() }
        let large = [UInt8](repeating: 0, count: AuthLimits.waitingBytesMax / 2)
        try waiting.add([1], of: calls[0], .watch)
        try waiting.add(large, of: calls[1], .put)
        try waiting.add([2], of: calls[0], .watch)
        #expect(throws: CallFailure(.tooManyRequests)) {
            try waiting.add(large, of: calls[2], .put)
        }
        #expect(waiting.count == 2 && !waiting.contains(calls[2]))
        // One whose client has left frees a slot for the next.
        calls[1].isOpen = false
        try waiting.add([3], of: calls[2], .put)
        #expect(waiting.count == 2 && !waiting.contains(calls[1]))
        try waiting.add(large, of: calls[2], .put)
        let found = waiting.take(calls[0])
        #expect(found?.method == .watch && found?.messages == [[1], [2]])
        waiting.forget(calls[2])
        #expect(waiting.isEmpty && waiting.take(calls[0]) == nil)
    }
}
