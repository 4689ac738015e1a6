// Copy.swift: one of several copies of the program, with its own ports and all processes that it has started.
// Belongs here: starting, pausing and killing it. Never here: when that happens (Injector+Copies.swift).

import Glibc
import Lab
import SimulationShared

final class Copy {
    static let variable = "MARTLET_TESTBED_COPY"
    /// Restarts the program as a supervisor would, since many exit when they lose the leadership.
    private static let supervisor =
        #"while :; do "$@" </dev/null; echo $? >>"$0"; sleep 1; done"#

    /// From 1.
    let number: Int
    /// One for each member.
    let ports: [Port]
    /// Stands for all its processes in findings.
    let client: Client
    /// When it first connected after its latest start.
    private(set) var connectedAt = Moment.never
    var isIsolated = false
    /// Whether it is neither paused nor killed.
    private(set) var isRunning = true
    /// When it was last resumed, or first connected after a restart; zero if it has never stopped.
    private(set) var resumed = Moment.zero
    /// The shell that runs the program, and adopts its daemons; nil if a test runs the copy itself.
    private(set) var supervisor: ChildProcess?
    private var command: (arguments: [String], environment: [String: String])?
    private let exitFile: String

    var hasConnected: Bool { connectedAt != .never }
    var name: String { client.command }
    var endpoints: String { ports.map { $0.url }.joined(separator: ",") }

    init(number: Int, lane: Int, hasTLS: Bool, in workspace: Workspace) throws {
        self.number = number
        ports = try (0..<3).map { _ in try Port() }
        for port in ports where hasTLS { port.scheme = "https" }
        client = Client(pid: 0, command: "copy \(number)", lane: lane)
        exitFile = "\(workspace.path)/exits\(number)"
    }

    /// The variables that differ between copies.
    var variables: [String: String] {
        [
            Self.variable: "\(number)", "ETCD_ENDPOINTS": endpoints, "ETCDCTL_ENDPOINTS": endpoints,
            "ETCD_PORT": "\(ports[0].number)",
        ]
    }

    /// The status with which the program has exited each time.
    var exitStatuses: [Int32] {
        (System.contents(exitFile) ?? "").split(separator: "\n").compactMap { Int32($0) }
    }

    /// - Parameter isQuiet: whether the program's standard output goes to standard error.
    func start(_ program: [String], environment: [String: String], isQuiet: Bool) async throws {
        let script = Self.supervisor + (isQuiet ? " >&2" : "")
        command = (["/bin/sh", "-c", script, exitFile] + program, environment)
        try await resume()
    }

    func connected() {
        if resumed == .never { resumed = .now }
        connectedAt = min(connectedAt, .now)
    }

    func contains(_ pid: pid_t) -> Bool {
        supervisor.map { ProcessTable.lineage(of: pid).contains($0.pid) } ?? false
    }

    private var processes: [pid_t] {
        supervisor.map { [$0.pid] + ProcessTable.descendants(of: $0.pid) } ?? []
    }

    func pause() async throws {
        isRunning = false
        var stopped: Set<pid_t> = []
        // A process may start another just before it stops.
        while case let running = processes.filter({ stopped.insert($0).inserted }), !running.isEmpty
        {
            for pid in running { Glibc.kill(pid, SIGSTOP) }
            try await wait(atMost: .seconds(1)) { running.allSatisfy(ProcessTable.isStopped) }
        }
    }

    func kill() async throws {
        try await pause()
        for pid in processes { Glibc.kill(pid, SIGKILL) }
        try await supervisor.take()?.waitForExit()
        connectedAt = .never
        // Until a slow program has started, `--leads` may show what its predecessor has left.
        resumed = .never
    }

    /// Continues a paused copy, or restarts a killed one.
    func resume() async throws {
        if !isRunning, supervisor != nil {
            for pid in processes { Glibc.kill(pid, SIGCONT) }
            resumed = .now
        }
        isRunning = true
        guard supervisor == nil, let command else { return }
        supervisor = try await ChildProcess(
            command.arguments, environment: command.environment, adoptsOrphans: true)
    }
}
