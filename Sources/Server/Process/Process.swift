// Process.swift: the life of a server's process: signals, restarts, exit statuses.
// Belongs here: running nodes until the process ends. Never here: the node's parts (ServerNode.swift).

internal import Etcd
internal import Glibc
package import Host
internal import Logging
internal import Machine
internal import Member
internal import Offline
internal import Settings
internal import Storage

/// Sets the process up for a command or a server.
///
/// It must run before any file is opened.
package func prepareProcess() {
    openStandardStreams()
    // Writing to a disconnected client must fail that connection, not kill the process.
    signal(SIGPIPE, SIG_IGN)
    MemoryMonitor.configureAllocator()
    DescriptorLimit.raise()
    keepMemoryOutOfCoreDumps()
}

/// The memory has private keys and stored values; core(5) describes both settings.
///
/// The limit alone does not suffice, because the kernel ignores it if it pipes dumps to a program.
private func keepMemoryOutOfCoreDumps() {
    let resource = __rlimit_resource_t(RLIMIT_CORE.rawValue)
    var limit = rlimit()
    if getrlimit(resource, &limit) == 0 {
        limit.rlim_cur = 0
        setrlimit(resource, &limit)
    }
    let filter = open("/proc/self/coredump_filter", O_WRONLY | O_CLOEXEC)
    guard filter >= 0 else { return }
    _ = write(filter, "0", 1)
    close(filter)
}

/// Opens /dev/null for any of standard input, output and error that is closed at startup.
///
/// Otherwise data files would get these descriptors, and printed messages could overwrite the WAL.
private func openStandardStreams() {
    var descriptor: Int32
    repeat { descriptor = open("/dev/null", O_RDWR) } while (0...STDERR_FILENO).contains(descriptor)
    close(descriptor)
}

/// Runs a member, and exits the process when the member stops.
package func runServer(
    _ source: any SettingsSource, _ warnings: [String], isCalledEtcd: Bool
) -> Never {
    let configuration = source.started
    let signals = StopSignals(
        handlesHangup: configuration.writesFiles,
        also: configuration.k8sDqlite.isOn ? [SIGQUIT, SIGPWR] : [])
    let (sink, logger) = openLog(configuration, warnings)
    let audit = openAudit(configuration, logger, sink)
    signals.onHangup = { reopen(sink, audit, logger) }
    let stopped: @Sendable () -> Void = {
        logger.info("stopped during startup")
        ServiceManager.notify(.stopping)
        end(0, audit, sink)
    }
    do throws(NodeError) {
        var loops = NodeLoops(count: configuration.loopCount)
        let (directory, settings) = try signals.stoppable(by: stopped) { () throws(NodeError) in
            try StartPreparation(configuration, isCalledEtcd: isCalledEtcd, logger: logger).run(
                loops: loops)
        }
        while true {
            let (forced, node) = try signals.stoppable(by: stopped) { () throws(NodeError) in
                (
                    try ForcedStart(configuration: settings, directory: directory, logger: logger),
                    try ServerNode(
                        configuration: settings, directory: directory, logger: logger, sink: sink,
                        audit: audit, loops: loops, source: source, ended: signals.end)
                )
            }
            try node.start()
            forced?.start(node, ended: signals.end)
            let reason = awaitEnd(signals, node.makeWatchdog(), settings, logger)
            forced?.stop(isLast: !reason.isRestart)
            // systemd treats an exit before READY=1 as a failure, and would restart a removed member forever.
            if reason.isRemoval { ServiceManager.notify(.ready) }
            let rejoins = reason.isRemoval && !settings.martletMembers.isEmpty
            ServiceManager.notify(reason.isRestart || rejoins ? .restarting : .stopping)
            node.stop(restarts: reason.isRestart)
            signals.clearExitReason()
            if rejoins || reason.isRestart { loops = NodeLoops(count: configuration.loopCount) }
            switch reason {
            case .node(.removed) where rejoins:
                try ServerNode.storing(in: directory) { () throws(StorageError) in
                    try directory.noteRemoval()
                }
                logger.info(
                    "restarting; waiting to rejoin once the desired cluster size allows it")
            case .signal, .node(.removed): end(0, audit, sink)
            case .node(.failed): end(1, audit, sink)
            // Check again, since a leader may have appeared while the node was stopping.
            case .node(.leaderless) where node.status.raft.hasNeverHadLeader:
                try signals.stoppable(by: stopped) { () throws(NodeError) in
                    loops.openProbePortsEarly(settings, logger: logger)
                    try ForcedStart.force(in: directory, logger)
                }
            case .node(.leaderless), .node(.reinstall): logger.info("restarting the member")
            }
        }
    } catch {
        logger.critical("\(error)")
        if case .configuration(.refused) = error { end(2, audit, sink) }
        end(1, audit, sink)
    }
}

/// Opens the log and writes the startup messages; exits the process if the log cannot be opened.
private func openLog(_ configuration: Configuration, _ warnings: [String]) -> (LogSink, Logger) {
    let sink: LogSink
    do throws(ConfigurationError) {
        sink = try LogSink(
            configuration.logOutputs, format: configuration.logFormat,
            rotation: configuration.enableLogRotation ? configuration.logRotation : .never)
    } catch {
        Console.warn("martlet: \(error)")
        exit(2)
    }
    let logger = configuration.makeLogger(writingTo: sink)
    logger.info(
        "starting",
        metadata: ["version": "\(Product.version)", "served-version": "\(Product.etcdVersion)"])
    for warning in warnings { logger.warning("\(warning)") }
    if !configuration.preVote {
        logger.info("fast failover is off because of --pre-vote=false")
    } else if !configuration.fastFailover {
        logger.info(
            "fast failover is off because --election-timeout is set; add --martlet-failover-timeout to have both"
        )
    }
    if access("/proc/self/stat", R_OK) != 0 {
        logger.warning(
            "/proc is not mounted: process metrics are 0, and CPU limits may not be detected")
    }
    return (sink, logger)
}

/// Reopens the log files, which log rotation may have moved.
private func reopen(_ sink: LogSink, _ audit: AuditLog?, _ logger: Logger) {
    sink.reopen { reason in
        logger.error("cannot reopen a log file", metadata: ["error": "\(reason)"])
    }
    audit?.reopen()
    logger.info("reopened the log files")
}

/// Runs the watchdog until the node must stop.
///
/// A restart reloads the certificate and key files, so the old node keeps running until they can be loaded.
private func awaitEnd(
    _ signals: StopSignals, _ watchdog: Watchdog, _ configuration: Configuration,
    _ logger: Logger
) -> StopSignals.Reason {
    var reason = signals.wait(watchdog)
    var nextReport = MonotonicClock.now
    while reason.isRestart, let fault = configuration.credentialFilesError() {
        if MonotonicClock.now >= nextReport {
            nextReport = MonotonicClock.now.advanced(milliseconds: 60_000)
            logger.error(
                "the database is repaired, but the member cannot restart until a configured file is readable",
                metadata: ["error": "\(fault)"])
        }
        reason = signals.wait(until: watchdog.turn()) ?? reason
    }
    return reason
}

private func openAudit(
    _ configuration: Configuration, _ logger: Logger, _ sink: LogSink
) -> AuditLog {
    do throws(FileFailure) {
        return try AuditLog(configuration.auditLogOutput, rotation: configuration.auditRotation) {
            reason in
            logger.error("\(reason)")
        }
    } catch {
        sink.stop()
        Console.warn("martlet: --martlet-audit-log: \(error)")
        exit(2)
    }
}

private func end(_ status: Int32, _ audit: AuditLog?, _ sink: LogSink) -> Never {
    audit?.stop()
    // Stopped last, because the audit log may have just logged that it dropped lines.
    sink.stop()
    // Not exit(3), which tears down libraries that other threads may still use.
    _exit(status)
}

/// Waits for a stop signal, or for the node to request a stop.
private final class StopSignals: @unchecked Sendable {
    // @unchecked Sendable: `monitor` guards `exitReason`; `onHangup` is set once, before the first `wait`.
    enum Reason {
        case signal
        case node(NodeExitReason)

        /// Whether the process continues with a new node.
        var isRestart: Bool {
            switch self {
            case .node(.reinstall), .node(.leaderless): true
            case .signal, .node(.failed), .node(.removed): false
            }
        }

        var isRemoval: Bool {
            if case .node(.removed) = self { true } else { false }
        }
    }

    private let stopSignals: [Int32]
    private let monitor = Monitor()
    private var exitReason: NodeExitReason?
    private let set: sigset_t
    /// Called on SIGHUP, to reopen the log files.
    var onHangup: () -> Void = {}

    // Signals are blocked in all threads and consumed only by `wait` and `stoppable`, so no signal handler ever runs.
    /// - Parameter handlesHangup: whether SIGHUP reopens the log files; otherwise it terminates the process.
    /// - Parameter others: stop signals in addition to SIGTERM and SIGINT.
    init(handlesHangup: Bool, also others: [Int32]) {
        stopSignals = [SIGTERM, SIGINT] + others
        var set = sigset_t()
        sigemptyset(&set)
        let signals = stopSignals + [SIGUSR1] + (handlesHangup ? [SIGHUP] : [])
        for signal in signals { sigaddset(&set, signal) }
        pthread_sigmask(SIG_BLOCK, &set, nil)
        self.set = set
    }

    /// Runs a startup step that can take minutes, such as installing a snapshot or polling unresponsive members.
    ///
    /// - Parameter stop: called on another thread if a stop signal arrives during the step; must exit the process.
    ///   Signals after the step are left to `wait`.
    func stoppable<Result>(
        by stop: @escaping @Sendable () -> Void, _ work: () throws(NodeError) -> Result
    ) throws(NodeError) -> Result {
        let watcher = Worker("signal watcher")
        watcher.start { [self] in
            while watcher.wait(milliseconds: Self.pollMilliseconds) {
                if consumeStopSignal() { stop() }
            }
        }
        defer { watcher.stop() }
        return try work()
    }

    private static let pollMilliseconds: UInt64 = 50

    /// Consumes a pending stop signal, if there is one; other signals stay pending.
    private func consumeStopSignal() -> Bool {
        var set = sigset_t()
        sigemptyset(&set)
        for signal in stopSignals { sigaddset(&set, signal) }
        var time = timespec()
        return sigtimedwait(&set, nil, &time) > 0
    }

    /// Waits for a reason to stop, running the watchdog's checks meanwhile.
    func wait(_ watchdog: Watchdog) -> Reason {
        while true {
            if let reason = wait(until: watchdog.turn()) { return reason }
        }
    }

    /// Waits for one signal until `deadline`, in monotonic nanoseconds; returns nil if there is no reason to stop.
    func wait(until deadline: UInt64) -> Reason? {
        var set = set
        let now = MonotonicClock.nanoseconds
        let left = deadline > now ? deadline - now : 0
        var time = timespec(
            tv_sec: Int(left / 1_000_000_000), tv_nsec: Int(left % 1_000_000_000))
        let received = sigtimedwait(&set, nil, &time)
        return received > 0 ? handleSignal(of: received) : nil
    }

    /// Handles a signal; returns nil if the node should keep running.
    private func handleSignal(of signal: Int32) -> Reason? {
        if signal == SIGHUP {
            onHangup()
            return nil
        }
        guard signal == SIGUSR1 else { return .signal }
        // A node may report its exit twice; ignore the signal for a reason that was already consumed.
        return monitor.withLock { exitReason.take() }.map(Reason.node)
    }

    /// Discards a duplicate exit reason from a node that has already stopped.
    func clearExitReason() {
        monitor.withLock { exitReason = nil }
    }

    /// Makes `wait` return `reason`; called from another thread.
    func end(_ reason: NodeExitReason) {
        monitor.lock()
        // `leaderless` never replaces another reason: a removed or failed member must not force a new cluster.
        if case .leaderless = reason, exitReason != nil { return monitor.unlock() }
        exitReason = reason
        monitor.unlock()
        kill(getpid(), SIGUSR1)
    }
}
