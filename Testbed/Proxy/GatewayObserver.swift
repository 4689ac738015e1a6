// GatewayObserver.swift: follows the calls of a connection to the JSON gateway.
// Belongs here: pairing requests with responses, and their conversion. Never here: framing (HTTP1Decoder.swift).

import Calls
import Etcd
import NIOCore
import NIOHTTP1

final class GatewayObserver: Observer {
    /// A request and its response.
    private final class Exchange {
        let call: Call
        let route: GatewayRoute
        var request: [UInt8] = []
        var response: [UInt8] = []
        var status = RPCStatus.ok

        init(_ call: Call, _ route: GatewayRoute) {
            self.call = call
            self.route = route
        }
    }

    private let decoder = HTTP1Decoder()
    /// What has come on a watch since it was last between two messages.
    private var incomplete: (bytes: [UInt8], observations: [Observation]) = ([], [])
    /// The exchange whose request is arriving.
    private var newest: Exchange?
    /// Exchanges without a complete response, oldest first; an element is nil for a path outside the gateway.
    private var exchanges: [Exchange?] = []

    func readFromClient(_ bytes: [UInt8], on connection: Connection) -> [Observation] {
        (decoder.requestParts(in: bytes) ?? []).flatMap { part -> [Observation] in
            switch part {
            case .head(let head):
                newest = GatewayRoutes.route(String(head.uri.prefix { $0 != "?" })).flatMap {
                    guard let method = Method.byPath[$0.path] else { return nil }
                    let requiresLeader = head.headers["grpc-metadata-hasleader"].last == "true"
                    return Exchange(
                        Call(method, on: connection, requiresLeader: requiresLeader), $0)
                }
                exchanges.append(newest)
                return []
            case .body(let bytes):
                guard let newest, newest.request.count < observedBytesMax else { return [] }
                newest.request += bytes.readableBytesView
                return newest.call.method.kind == .bidi ? requests(of: newest) : []
            case .end:
                guard let newest, newest.call.method.kind != .bidi else { return [] }
                return newest.request.isEmpty ? [.request(newest.call, [])] : requests(of: newest)
            }
        }
    }

    /// The requests that have arrived; none while the last one is incomplete.
    private func requests(of exchange: Exchange) -> [Observation] {
        let messages = Self.messages(exchange.request, exchange.route.request)
        if !messages.isEmpty { exchange.request = [] }
        return messages.map { .request(exchange.call, $0) }
    }

    func readFromMember(_ bytes: [UInt8]) -> [Segment] {
        let oldest = exchanges.first ?? nil
        var output = bytes
        var observations: [Observation] = []
        for part in decoder.responseParts(in: bytes) ?? [] {
            let exchange = exchanges.first ?? nil
            if case .end = part, !exchanges.isEmpty { exchanges.removeFirst() }
            guard let exchange else { continue }
            switch part {
            case .head: break
            case .body(let bytes):
                // A streaming response has one message per line.
                let lines = bytes.readableBytesView.split(
                    separator: UInt8(ascii: "\n"), omittingEmptySubsequences: false)
                for (index, line) in lines.enumerated() {
                    if index > 0 { observations += takeResponse(of: exchange) }
                    if exchange.response.count < observedBytesMax { exchange.response += line }
                }
            case .end:
                observations += takeResponse(of: exchange)
                observations.append(.ended(exchange.call, .status(exchange.status)))
            }
        }
        if oldest?.call.method == .watch {
            incomplete.bytes += bytes
            incomplete.observations += observations
            guard oldest?.response.isEmpty == true else { return [] }
            output = splittingLargeChunks(incomplete.bytes)
            observations = incomplete.observations
            incomplete = ([], [])
        }
        return [
            Segment(
                bytes: output, call: oldest?.call, observations: observations, canBeOvertaken: true)
        ]
    }

    private func takeResponse(of exchange: Exchange) -> [Observation] {
        var text = exchange.response
        exchange.response = []
        if let status = Self.status(in: text) {
            exchange.status = status
            return []
        }
        let wrapper = #"{"result":"#.utf8
        if text.starts(with: wrapper) { text = Array(text.dropFirst(wrapper.count).dropLast()) }
        return Self.messages(text, exchange.route.response).map { .response(exchange.call, $0) }
    }

    /// Parses a JSON error response in the format of any etcd release; nil if the text is not an error.
    private static func status(in text: [UInt8]) -> RPCStatus? {
        guard text.starts(with: #"{"error""#.utf8) || text.starts(with: #"{"code""#.utf8) else {
            return nil
        }
        do {
            let whole = try JSONValue(text)
            let error = whole["code"] == nil ? whole["error"] : whole
            let number = (error?["code"] ?? error?["grpc_code"])?.integer ?? -1
            let code = UInt8(exactly: number).flatMap { GRPCCode(rawValue: $0) }
            return RPCStatus(code ?? .unknown, error?["message"]?.text ?? "")
        } catch {
            return RPCStatus(.unknown)
        }
    }

    private static func messages(_ text: [UInt8], _ type: Int) -> [[UInt8]] {
        var source = MessageFromJSON(text)
        var messages = [[UInt8]]()
        do {
            while let message = try source.next(type) { messages.append(message) }
            return messages
        } catch {
            return []
        }
    }
}
