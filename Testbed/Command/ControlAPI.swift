// ControlAPI.swift: the HTTP API through which a test asks for faults and reads the findings.
// Belongs here: its routes. Never here: the syntax of a fault (Scenario.swift).
// Source: Documentation/clients/TestSuites.md, "HTTP API".

import Etcd
import Formatting
import NIOCore
import NIOHTTP1
import SimulationShared

final class ControlAPI {
    private typealias Response = (status: String, json: String)

    private static let bodyBytesMax = 4096

    private let port: Port
    private let injector: Injector
    private let hasAuthentication: Bool
    private let report: () -> Report
    /// When the test last said whether each copy leads, by its number; it has looked again since.
    private var lastResponses: [Int: Moment] = [:]

    var url: String { port.url }

    init(_ injector: Injector, hasAuthentication: Bool, report: @escaping () -> Report) async throws
    {
        self.injector = injector
        self.hasAuthentication = hasAuthentication
        self.report = report
        port = try Port()
        try await port.listen { await self.serve($0) }
    }

    private func serve(_ socket: Socket) async {
        defer { socket.close() }
        let decoder = HTTP1Decoder()
        var method = ""
        var path = ""
        var body = [UInt8]()
        while let bytes = await socket.read(), let parts = decoder.requestParts(in: bytes) {
            for part in parts {
                switch part {
                case .head(let head):
                    method = head.method.rawValue
                    path = head.uri
                case .body(let bytes):
                    let limit =
                        path.hasPrefix("/view") ? UserCommand.outputBytesMax : Self.bodyBytesMax
                    if body.count <= limit { body += bytes.readableBytesView }
                case .end:
                    let (status, json) = await respond(to: method, path, body)
                    let head = [
                        "HTTP/1.1 \(status)", "Content-Type: application/json", "Connection: close",
                        "Content-Length: \(json.utf8.count + 1)", "", json + "\n",
                    ]
                    return await socket.write(Array(head.joined(separator: "\r\n").utf8))
                }
            }
        }
    }

    private func respond(to method: String, _ path: String, _ body: [UInt8]) async -> Response {
        let parts = path.split(separator: "/")
        do {
            switch (method, parts.first, parts.count) {
            case ("POST", "faults", 1): return ("200 OK", try await add(body))
            case ("GET", "faults", 2), ("DELETE", "faults", 2):
                guard let id = Int(parts[1]), id > 0, id <= injector.faults.count else {
                    return ("404 Not Found", #"{"error":"there is no such fault"}"#)
                }
                let fault = injector.faults[id - 1]
                if method == "GET" { try await awaitEnd(of: fault) } else { try remove(fault) }
                return ("200 OK", report().json(of: fault))
            case ("POST", "view", 1...2), ("POST", "leads", 2):
                try await tell(parts[0], of: parts.dropFirst().first, body)
                return ("200 OK", "{}")
            case ("GET", "report", 1): return ("200 OK", report().json)
            case ("POST", "verdict", 1): return ("200 OK", try await verdict(body))
            case ("POST", "forget", 1):
                injector.endTest()
                return ("200 OK", "{}")
            default: break
            }
        } catch {
            return ("400 Bad Request", "{\"error\":\(JSONText.quoted("\(error)"))}")
        }
        let routes =
            "use POST /faults, GET or DELETE /faults/ID, POST /verdict, GET /report, POST /forget, "
            + "POST /view or POST /leads/COPY"
        return ("404 Not Found", "{\"error\":\"\(routes)\"}")
    }

    /// Takes a view, or whether a copy leads, from a test that runs the program itself.
    private func tell(_ route: Substring, of number: Substring?, _ body: [UInt8]) async throws {
        let copy = injector.proxy.copies.first { "\($0.number)" == number }
        guard copy != nil || number == nil else {
            throw TestbedError("there is no such copy: they are counted from 1 to --copies")
        }
        guard route == "leads", let copy else {
            guard body.count <= UserCommand.outputBytesMax else {
                throw TestbedError("the view has more than \(UserCommand.outputBytesMax >> 20) MiB")
            }
            guard !body.elementsEqual("null".utf8) else {
                return injector.program.view(of: copy).missed(because: "the program had no view")
            }
            return try await injector.judge(view: body, of: copy)
        }
        guard let json = ViewText.json(body), case .boolean(let leads) = json else {
            throw TestbedError("the body must be true or false")
        }
        let asked = lastResponses.updateValue(.now, forKey: copy.number) ?? .now
        injector.program.leaders.record(copy, leads: leads, asked: asked)
    }

    private func awaitEnd(of fault: Fault) async throws {
        let limit = 4 * injector.journal.grace
        guard try await wait(atMost: limit, until: { fault.state != .waiting }) else { return }
        try await wait { fault.state == .finished || fault.isStanding }
        guard fault.kind.isBackground else { return }
        try await wait(atMost: injector.journal.grace) {
            fault.proof != nil || fault.state == .finished
        }
        try await wait { injector.isSettled }
    }

    private func remove(_ fault: Fault) throws {
        guard fault !== injector.active else {
            throw TestbedError(
                "a running \(fault.kind.rawValue) cannot be removed: limit it with `last`")
        }
        injector.end(fault)
    }

    /// Waits until the current test is judged, ends it, and returns its report.
    private func verdict(_ name: [UInt8]) async throws -> String {
        let test = injector.journal.test
        test.name =
            name.isEmpty
            ? nil : printable(String(decoding: name.prefix(Self.bodyBytesMax), as: UTF8.self))
        test.hasVerdict = true
        injector.idleSince = .now
        try await wait { test.faults.isEmpty || injector.isDone(requiredWait: 0) }
        for fault in test.faults { injector.end(fault) }
        if test === injector.journal.test { injector.endTest() }
        try await injector.cluster.admin.deleteCreatedKeys()
        try await injector.deleteTestKeys()
        return report().only(test).json
    }

    private func add(_ body: [UInt8]) async throws -> String {
        let text = String(decoding: body, as: UTF8.self)
        let lines = ScenarioLine.all(of: text, file: "body").filter { !$0.words.isEmpty }
        guard lines.count == 1, body.count <= Self.bodyBytesMax else {
            throw TestbedError("the body must be one fault, such as `kill last 2s`")
        }
        let words = lines[0].words.drop { $0 == "fault" }
        let rule = try FaultRule(words, in: lines[0])
        guard rule.kind != .token || hasAuthentication else {
            throw TestbedError("the fault `token` needs a scenario with the line `auth on`")
        }
        let fault = injector.add(rule)
        // Respond only once the fault is in effect or armed, so that the test's next step encounters it.
        if fault.count == 0, fault.wait == 0 {
            try await wait {
                fault.state == .finished || fault.proof != nil
                    || fault.state == .active
                        && (fault === injector.active && injector.interception != nil
                            || fault.isInEffect)
            }
        }
        return report().json(of: fault)
    }
}
