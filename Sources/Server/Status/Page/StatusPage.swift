// StatusPage.swift: serves the read-only status page, and the document that it polls.
// Belongs here: its two paths, their headers, and the series of its charts. Never here: the diagnosis
// (Diagnostics), markup and script (the files beside it).

internal import Calls
internal import DequeModule
internal import Diagnostics
internal import Etcd
internal import Formatting
internal import Host
internal import Machine
internal import Member
internal import NIOCore
internal import Transport

/// Serves the status page on one event loop.
struct StatusPage {
    let reporter: ClusterReporter
    let loop: any EventLoop

    private static let dataPath = "/status.json"
    /// The maximum number of points in a chart.
    private static let pointsMax = 240

    private static let document = Array(
        """
        <!doctype html>
        <html lang="en"><head><meta charset="utf-8">
        <meta name="viewport" content="width=device-width, initial-scale=1">
        <link rel="icon" href="data:,">
        <title>Martlet</title><style>\(style)</style></head>
        <body>\(markup)<script>\(script)</script></body></html>

        """.utf8)

    /// A Content Security Policy that allows only the page's own style and script, so member names cannot inject code.
    private static let policy =
        "default-src 'none'; style-src \(source(style)); script-src \(source(script)); connect-src 'self'; "
        + "img-src data:; base-uri 'none'; form-action 'none'; frame-ancestors 'none'"

    private static func source(_ text: String) -> String {
        "'sha256-\(Base64.text(SHA256.of(Array(text.utf8))))'"
    }

    static func owns(_ path: String) -> Bool { path == "/" || path == dataPath }

    /// Responds to a GET of the page or its data, possibly asynchronously.
    ///
    /// - Parameter seesNames: see `RequestRouter.seesNames`.
    func respond(to path: String, seesNames: Bool, _ respond: @escaping (HTTPResponse) -> Void) {
        func send(_ type: String, _ body: [UInt8]) {
            let headers = [
                ("content-type", "\(type); charset=utf-8"),
                ("content-security-policy", Self.policy),
                ("x-content-type-options", "nosniff"), ("cache-control", "no-store"),
            ]
            respond(HTTPResponse(status: 200, headers: headers, body: body))
        }
        guard path == Self.dataPath else { return send("text/html", Self.document) }
        reporter.collectSettled(on: loop) { [observer = reporter.observer] reports in
            let survey = Survey(
                reports: observer.shown(
                    reports, for: .empty, rights: .application, seesNames: seesNames))
            let own: [(String, JSON)] = [
                ("viewed_from", JSON(reports.first.map { survey.name(of: $0.id) })),
                ("time", JSON(WallClock.nanosecondsSince1970 / 1_000_000)),
                ("history", Self.points(of: observer.history)),
                ("events", JSON(survey.events.map(\.json))),
            ]
            send("application/json", Array(JSON(Diagnosis(survey).jsonFields + own).text.utf8))
        }
    }

    /// For each point: its age in seconds, requests per second, their mean latency in ms, and the database's bytes.
    private static func points(of history: LoadHistory) -> JSON {
        let samples = history.samples
        let step = (samples.count - 2) / pointsMax + 1
        let now = MonotonicClock.now.milliseconds
        let points = stride(from: samples.count - 1, through: step, by: -step).reversed().map {
            index in
            let earlier = samples[index - step]
            let sample = samples[index]
            let seconds = max(1, Double(sample.milliseconds - earlier.milliseconds)) / 1000
            return JSON([
                JSON((now - sample.milliseconds) / 1000),
                JSON((sample.requests.count - earlier.requests.count) / seconds),
                JSON(sample.requests.mean(since: earlier.requests).map { $0 * 1000 }),
                JSON(sample.databaseBytes),
            ])
        }
        return JSON(points)
    }
}
