// GatewayCallTests.swift: backpressure, scheduling and authentication of calls over HTTP.
// Belongs here: Gateway/, mostly without services. Never here: JSON (JSONMessageTests.swift), real connections.

import Logging
import Testing

@testable import Calls
@testable import Etcd
@testable import Member
@testable import MemberTestSupport
@testable import Server
@testable import Services
@testable import Settings
@testable import Transport

/// A WebSocket that only remembers whether it is read from, and what is written.
private final class QuietSocket: HTTPStreamSink {
    let bufferedBytes = 0
    private(set) var isReading = true
    private(set) var written: [(text: String, endsMessage: Bool)] = []

    func respond(_ response: HTTPResponse) {}
    func begin(_ response: HTTPResponse) {}
    func write(_ bytes: [UInt8], endsMessage: Bool) {
        written.append((String(decoding: bytes, as: UTF8.self), endsMessage))
    }
    func end() {}
    func abort() {}
    func setReading(_ isOn: Bool) { isReading = isOn }
}

@Suite struct GatewayCallTests {
    private func call(
        _ method: Etcd.Method, _ path: String, on socket: QuietSocket
    ) throws -> GatewayCall {
        GatewayCall(
            HTTPStream(sink: socket, isWebSocket: true), method: method,
            route: try #require(GatewayRoutes.route(path)), peer: PeerInfo(address: ""),
            credentials: Credentials(), headers: [], now: 0)
    }

    // Without this, it is collected whole, whatever its length, and the service assumes that the client takes all of
    // it.
    @Test("WebSocket: a long response leaves as it is read, as the parts of one message")
    func longResponse() throws {
        let socket = QuietSocket()
        let call = try call(.range, "/v3/kv/range", on: socket)
        let keys: [[UInt8]] = [[0x12, 3, 0x0a, 1, 65], [0x12, 3, 0x0a, 1, 66]]
        call.beginMessage(length: 10)
        for (place, key) in keys.enumerated() {
            call.sendPart(key)
            #expect(socket.written.count == place + 1)
        }
        call.finish(.ok)
        #expect(socket.written.map(\.endsMessage) == [false, false, true])
        let text = socket.written.map(\.text).joined()
        #expect(text == #"{"kvs":[{"key":"QQ=="},{"key":"Qg=="}]}"#)
    }

    // A page can set no other header with a WebSocket; etcd's proxy takes the cookie before the protocol.
    @Test("WebSocket: a browser authenticates with a cookie or a subprotocol")
    func login() {
        func token(
            _ headers: [(String, String)], isWebSocket: Bool = true, takesCookie: Bool = true
        ) -> String? {
            let request = HTTPRequest(
                method: "GET", path: "/v3/watch", queryText: "", headers: headers, body: [],
                peer: PeerInfo(address: ""))
            return Gateway.metadata(
                request, isWebSocket: isWebSocket, acceptsCookie: takesCookie
            ).authorization
        }
        let named = ("sec-websocket-protocol", "Bearer, abc.7")
        let cookie = ("cookie", "a=b; token=xyz.8; c=d")
        let header = ("authorization", "other")
        let others = [("sec-websocket-protocol", "chat"), ("cookie", "mytoken=1")]
        #expect(token([named, header]) == "abc.7")
        #expect(token([("sec-websocket-protocol", "Bearer,abc.7")]) == "abc.7")
        #expect(token([named, cookie]) == "xyz.8")
        #expect(token([named, cookie], takesCookie: false) == "abc.7")
        #expect(token([cookie], takesCookie: false) == nil)
        #expect(token([header] + others) == "other")
        #expect(token([named, cookie, header], isWebSocket: false) == "other")
        #expect(token([named, cookie], isWebSocket: false) == nil)
    }

    private func gateway(_ rig: RouterRig) -> Gateway {
        let metrics = Metrics(
            identity: MetricIdentity(memberID: 1, serverVersion: "", clusterVersion: ""),
            methods: MetricMethod.standard, level: .basic)
        let observer = ObserverSettings(
            logger: Logger(label: "test"), failedLogins: metrics.server.failedLogins)
        let calls = CallRunner(
            router: rig.router, metrics: metrics, observer: CallObserver(observer) { _ in nil })
        return Gateway(calls: calls, context: rig.router.context, messageBytesMax: 1 << 20)
    }

    /// Posts a body to the gateway and returns the stream of its response.
    private func post(
        _ body: String, to path: String, _ headers: [(String, String)] = [], of gateway: Gateway
    ) -> HTTPStream {
        let request = HTTPRequest(
            method: "POST", path: path, queryText: "", headers: headers, body: Array(body.utf8),
            peer: PeerInfo(address: ""))
        let stream = HTTPStream(sink: QuietSocket(), isWebSocket: false)
        gateway.open(request, stream, headers: [], acceptsCookie: false)
        return stream
    }

    @Test("a request is not executed by a leader that comes after its timeout")
    func timeout() throws {
        let rig = try RouterRig()
        _ = post(
            #"{"key":"aw=="}"#, to: "/v3/kv/put", [("grpc-timeout", "100m")], of: gateway(rig))
        #expect(rig.loop.takeSubmitted().map(\.expires) == [Tick(milliseconds: 100)])
    }

    // Without this, megabytes of small requests are executed before the loop looks at another connection.
    @Test("a body with many requests yields to other connections")
    func manyRequests() throws {
        let rig = try RouterRig()
        rig.loop.heldSteps = []
        let cancel = #"{"cancel_request":{"watch_id":"7"}}"#
        let stream = post(
            String(repeating: cancel, count: 200), to: "/v3/watch", of: gateway(rig))

        var steps = 0
        while let step = rig.loop.heldSteps?.first {
            rig.loop.heldSteps?.removeFirst()
            step()
            steps += 1
        }

        #expect(steps == 3 && stream.isOpen)
    }

    @Test("a half-closed client gets its response, but cannot wait indefinitely")
    func halfClosed() throws {
        let gateway = gateway(try RouterRig())
        let put = post(#"{"key":"aw=="}"#, to: "/v3/kv/put", of: gateway)
        let watch = post(#"{"create_request":{"key":"aw=="}}"#, to: "/v3/watch", of: gateway)
        #expect(put.isOpen && watch.isOpen)

        gateway.halfClosed(put)
        gateway.halfClosed(watch)

        #expect(put.isOpen && !watch.isOpen)
    }

    @Test("WebSocket: reading pauses while the service or the gateway applies backpressure")
    func reading() throws {
        let socket = QuietSocket()
        let call = try call(.watch, "/v3/watch", on: socket)
        call.isThrottled = true
        call.pauseReceiving()
        call.resumeReceiving()
        #expect(!socket.isReading)
        call.pauseReceiving()
        call.isThrottled = false
        #expect(!socket.isReading)
        call.resumeReceiving()
        #expect(socket.isReading)
    }
}
