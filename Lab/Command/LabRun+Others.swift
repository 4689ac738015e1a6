// LabRun+Others.swift: series that other programs run: the simulator, and real members.
// Belongs here: calling them and taking in what they say. Never here: what a trial is.

extension LabRun {
    /// Has the simulator's program run a series: it has the whole server.
    mutating func askSimulator(_ place: Int, _ progress: String) throws(LabError) {
        if let detector = experiment.series[place].settings.detector, detector.isCustom {
            throw LabError(
                "world server needs detector \(detector.name) and the simulator in one program; "
                    + "see \"Write a failure detector\" in Documentation/Lab.md")
        }
        System.progress(progress + ", in the simulator")
        let program = System.variable("MARTLET_SIM") ?? ".build-sim/release/martlet-sim"
        let labels = experiment.series[place].labels.map(\.description).joined(separator: ",")
        let part = "\(folder)/server-\(place + 1)"
        var arguments = [
            "lab", file, "--seeds", "\(seeds.lowerBound)..\(seeds.upperBound)", "--out", part,
            "--part",
        ]
        if !labels.isEmpty { arguments += ["--only", labels] }
        if let world = options.world { arguments += ["--world", world.rawValue] }
        guard let status = System.run(program, arguments) else {
            throw LabError(
                "world server needs \(program); run `make sim-build`, or set MARTLET_SIM to its path"
            )
        }
        guard status == 0 else { throw LabError("\(program) exited with status \(status)") }
        try merge(part)
    }

    /// Runs a series with real members.
    mutating func runProcesses(_ place: Int, _ progress: String) throws(LabError) {
        let settings = experiment.series[place].settings
        let seconds = seeds.count * (settings.length.microseconds / 1_000_000 + 3)
        System.progress("\(progress): real processes, about \(seconds) s")
        let output = "\(folder)/processes-\(place + 1).txt"
        let arguments = try Self.arguments(settings, seeds)
        guard let status = System.run("Tests/Conformance/as_root.sh", arguments, output: output)
        else {
            throw LabError("world processes must be run from the repository root")
        }
        guard status == 0 else {
            throw LabError("Lab/Processes/trials.py exited with status \(status)")
        }
        let log = try ProcessLog(try System.read(output), settings)
        for trial in log.trials(&timelines[place]) { table.add(trial, series: place) }
    }

    /// Ways shorter than this are those between processes of one machine.
    private static let shortestWay = Span.milliseconds(1)

    private static func arguments(
        _ settings: Settings, _ seeds: ClosedRange<UInt64>
    ) throws(LabError) -> [String] {
        try settings.checkForMembers()
        guard settings.suspicion == nil || settings.timeout == .seconds(1) else {
            throw LabError(
                "a custom timeout disables fast failover in real members; use \"detection off\" or \"timeout 1s+1s\""
            )
        }
        func seconds(_ span: Span) -> String { Decimal.text(thousandths: span.microseconds / 1000) }
        let heartbeat = settings.heartbeatSpan
        let usual = Span(microseconds: 20 * settings.pace.microseconds + 4 * heartbeat.microseconds)
        var result = [
            "python3", "Lab/Processes/trials.py",
            "--martlet", System.variable("MARTLET") ?? ".build/release/martlet",
            "--members", String(settings.members),
            "--seeds", "\(seeds.lowerBound)..\(seeds.upperBound)",
            "--target", settings.fault.target.rawValue, "--clients", String(settings.clients),
            "--pace", seconds(settings.pace), "--length", seconds(settings.length),
            "--heartbeat", seconds(heartbeat), "--usual", seconds(usual),
            "--flag=--heartbeat-interval=\(heartbeat.microseconds / 1000)",
            "--flag=--pre-vote=\(settings.prevote)",
        ]
        // Given explicitly, the timeout rules as in etcd.
        if settings.suspicion == nil {
            result.append("--flag=--election-timeout=\(settings.timeout.microseconds / 1000)")
        }
        if settings.way.least >= shortestWay {
            result += ["--way", String(settings.way.mean.microseconds)]
        }
        if let lasts = settings.fault.lasts { result += ["--lasts", seconds(lasts)] }
        switch settings.fault.kind {
        case .disk, .replace, .hub:
            throw LabError("world processes does not support \"\(settings.fault.text)\"")
        case .ways(let rows):
            let matrix = rows.map { $0.map { $0 ? "1" : "0" }.joined() }.joined(separator: "/")
            result += ["--fault", "ways", "--ways", matrix]
        case .none, .kill, .power, .stop, .cut, .deaf, .mute, .move, .restarts:
            result += ["--fault", "\(settings.fault.kind)"]
        }
        return result
    }
}
