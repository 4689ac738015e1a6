// Member.swift: one server process of the test cluster.
// Belongs here: its flags, signals and ports. Never here: client connections (Proxy.swift).

import Glibc
import Lab
import SimulationShared

final class Member {
    /// The member's index, which is also its lane in the timeline.
    let index: Int
    /// The ports that the member advertises, where the testbed listens.
    let clientPort: Port
    let peerPort: Port
    /// The ports where the member itself listens.
    let innerClientPort: Port
    let innerPeerPort: Port
    /// Nil while the member is not running.
    private(set) var process: ChildProcess?
    private(set) var isFrozen = false
    /// Whether the member is partitioned from its peers.
    var isIsolated = false
    private let directory: String

    var name: String { "n\(index + 1)" }
    var logFile: String { "\(directory)/\(name).log" }
    /// Whether the member can take part in a quorum.
    var isAvailable: Bool { process != nil && !isFrozen && !isIsolated }

    init(index: Int, clientPort: Int, directory: String) throws {
        self.index = index
        self.directory = directory
        self.clientPort = try Port(clientPort)
        peerPort = try Port()
        innerClientPort = try Port()
        innerPeerPort = try Port()
    }

    /// Starts the server, using only flags that etcd 3.4 and later also accept.
    func start(_ server: String, among members: [Member]) async throws {
        let peers = members.map { "\($0.name)=\($0.peerPort.url)" }.joined(separator: ",")
        let flags = [
            "--name=\(name)", "--data-dir=\(directory)/data/\(name)", "--initial-cluster=\(peers)",
            "--listen-client-urls=\(innerClientPort.url)",
            "--advertise-client-urls=\(clientPort.url)",
            "--listen-peer-urls=\(innerPeerPort.url)",
            "--initial-advertise-peer-urls=\(peerPort.url)",
            "--heartbeat-interval=50", "--election-timeout=250", "--pre-vote",
            "--unsafe-no-fsync", "--bcrypt-cost=4", "--logger=zap",
        ]
        process = try await ChildProcess(
            [server] + flags, environment: Workspace.environment, output: logFile)
    }

    func kill() async throws {
        guard let process else { return }
        self.process = nil
        isFrozen = false
        process.send(SIGKILL)
        try await process.waitForExit()
    }

    func freeze() async throws {
        guard let process else { return }
        isFrozen = true
        process.send(SIGSTOP)
        try await wait { ProcessTable.isStopped(process.pid) }
    }

    func thaw() {
        isFrozen = false
        process?.send(SIGCONT)
    }

    /// Throws if the process has exited without being killed.
    func check() throws {
        guard let status = process?.status else { return }
        let lines = (System.contents(logFile) ?? "").split(separator: "\n").suffix(10)
        throw TestbedError(
            (["member \(name) exited with status \(status)"] + lines).joined(separator: "\n"))
    }
}
