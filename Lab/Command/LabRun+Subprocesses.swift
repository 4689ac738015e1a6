// LabRun+Subprocesses.swift: runs a series in a subprocess, either the simulator or a cluster of real members.
// Belongs here: starting the subprocess and reading its results. Never here: the trials themselves.

extension LabRun {
    /// Runs a series in `martlet-sim`, which includes the whole server.
    mutating func runInSimulator(_ seriesIndex: Int, _ progress: String) throws(LabError) {
        if let detector = experiment.series[seriesIndex].settings.detector, detector.isCustom {
            throw LabError(
                "world server needs detector \(detector.name) and the simulator in one program; "
                    + "see \"Write a failure detector\" in Documentation/internals/Lab.md")
        }
        System.progress(progress + ", in the simulator")
        let program = System.environmentVariable("MARTLET_SIM") ?? ".build-sim/release/martlet-sim"
        let labels = experiment.series[seriesIndex].labels.map(\.description).joined(separator: ",")
        let part = "\(folder)/server-\(seriesIndex + 1)"
        var arguments = [
            "lab", file, "--seeds", "\(seeds.lowerBound)..\(seeds.upperBound)", "--out", part,
            "--part",
        ]
        if !labels.isEmpty { arguments += ["--only", labels] }
        if let world = options.world { arguments += ["--world", world.rawValue] }
        guard let status = System.run(program, arguments) else {
            throw LabError(
                "world server needs \(program); run `make sim-build` in a clone, or set MARTLET_SIM to its path"
            )
        }
        guard status == 0 else { throw LabError("\(program) exited with status \(status)") }
        try merge(part)
    }

    /// Runs a series against real server processes.
    mutating func runProcesses(_ seriesIndex: Int, _ progress: String) throws(LabError) {
        let settings = experiment.series[seriesIndex].settings
        let seconds =
            seeds.count
            * ((settings.length.microseconds + settings.warmup.microseconds) / 1_000_000 + 3)
        System.progress("\(progress): real processes, about \(seconds) s")
        let output = "\(folder)/processes-\(seriesIndex + 1).txt"
        var arguments = try Self.arguments(settings, seeds) + Self.siteArguments(settings)
        if let links = Self.relayedLinks(settings) {
            let path = "\(folder)/processes-\(seriesIndex + 1)-links.json"
            try System.write(links, toFile: path)
            arguments += ["--links", path]
        }
        let (driver, program) = try Self.locate(etcd: settings.runsEtcd)
        let command = ["python3", "-B", driver + "/trials.py", "--program", program] + arguments
        let status = System.run(driver + "/as_root.sh", command, output: output)
        guard status == 0 else {
            throw LabError("\(driver)/trials.py exited with status \(status ?? 127)")
        }
        let log = try ProcessLog(try System.read(output), settings)
        for trial in log.trials(&timelines[seriesIndex]) { table.add(trial, series: seriesIndex) }
    }

    /// Finds the directory of trials.py, in a clone or in a package, and the program that the members run.
    private static func locate(etcd: Bool) throws(LabError) -> (driver: String, program: String) {
        let prefix = System.installationPrefix
        let drivers = [prefix + "/share/martlet/lab", "Lab/Processes"]
        guard let driver = drivers.first(where: { System.exists($0 + "/trials.py") }) else {
            throw LabError(
                "world processes needs the Debian package, the tarball, or a clone as the working directory"
            )
        }
        guard !etcd else { return (driver, System.environmentVariable("ETCD") ?? "etcd") }
        let packaged = driver == drivers[0] ? [prefix + "/bin/martlet", prefix + "/martlet"] : []
        let martlet = packaged.first(where: System.exists) ?? ".build/release/martlet"
        return (driver, System.environmentVariable("MARTLET") ?? martlet)
    }

    /// The minimum latency that needs the relay; anything lower is comparable to the latency of loopback itself.
    private static let injectedLatencyMin = Span.milliseconds(1)

    /// The links between members as JSON, for Processes/relay.py; nil if none needs the relay.
    static func relayedLinks(_ settings: Settings) -> String? {
        var isNeeded = settings.affectsNetwork
        var links: [String] = []
        for to in 0..<settings.members {
            for from in 0..<to {
                let latency = settings.latency(from: from, to: to)
                let conditions = settings.conditions(from: from, to: to)
                let trace = conditions.trace
                isNeeded = isNeeded || latency.maximum >= injectedLatencyMin
                links.append(
                    """
                    {"ends": \([from, to]), "loss": \(conditions.loss?.rate ?? 0), \
                    "latency": \([latency.minimum.microseconds, latency.maximum.microseconds]), \
                    "length": \(trace?.length ?? 1), "times": \(trace?.times ?? []), \
                    "latencies": \(trace?.latencies.map { $0 ?? -1 } ?? [])}
                    """)
            }
        }
        return isNeeded ? "[" + links.joined(separator: ",\n") + "]\n" : nil
    }

    /// The arguments that refer to single members, by index.
    private static func siteArguments(_ settings: Settings) -> [String] {
        var result = settings.priorities.map { "--priority=\($0)" }
        result += settings.writerSites.indices.map { "--home=\(settings.home(ofClient: $0))" }
        if let leader = settings.firstLeader { result.append("--leader=\(leader)") }
        if settings.fault.site != nil {
            result += settings.victims(leader: 0, others: []).map { "--site-member=\($0)" }
        }
        return result
    }

    private static func arguments(
        _ settings: Settings, _ seeds: ClosedRange<UInt64>
    ) throws(LabError) -> [String] {
        try settings.checkSupportedByServer()
        guard settings.detection == nil || settings.timeout == .seconds(1) else {
            throw LabError(
                "a custom timeout disables fast failover in real members; use \"detection off\" or \"timeout 1s+1s\""
            )
        }
        func seconds(_ span: Span) -> String { Decimal.text(thousandths: span.microseconds / 1000) }
        let heartbeat = settings.heartbeatSpan
        let normalWait = Span(
            microseconds: 20 * (settings.requestInterval.microseconds + settings.siteLatencyMax) + 4
                * heartbeat.microseconds)
        var result = [
            "--members", String(settings.members),
            "--seeds", "\(seeds.lowerBound)..\(seeds.upperBound)",
            "--target", settings.fault.target.rawValue, "--clients", String(settings.clients),
            "--pace", seconds(settings.requestInterval), "--length", seconds(settings.length),
            "--heartbeat", seconds(heartbeat), "--usual", seconds(normalWait),
            "--flag=--heartbeat-interval=\(heartbeat.microseconds / 1000)",
            "--flag=--pre-vote=\(settings.preVote)",
        ]
        // An explicit --election-timeout disables fast failover, so elections behave as in etcd.
        if settings.detection == nil {
            result.append("--flag=--election-timeout=\(settings.timeout.microseconds / 1000)")
        }
        result += (settings.detector?.serverFlags ?? []).map { "--flag=\($0)" }
        result += ["--warmup", seconds(settings.warmup)]
        if let duration = settings.fault.duration { result += ["--lasts", seconds(duration)] }
        switch settings.fault.kind {
        case .disk, .replace, .hub:
            throw LabError("world processes does not support \"\(settings.fault.text)\"")
        case .links(let rows):
            let matrix = rows.map { $0.map { $0 ? "1" : "0" }.joined() }.joined(separator: "/")
            result += ["--fault", "ways", "--ways", matrix]
        case .none, .kill, .power, .stop, .cut, .deaf, .mute, .move, .restarts:
            result += ["--fault", "\(settings.fault.kind)"]
        }
        return result
    }
}
