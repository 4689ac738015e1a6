// Member.swift: one server process of the test cluster.
// Belongs here: its flags, signals and ports. Never here: client connections (Proxy.swift).

import Glibc
import Lab
import SimulationShared

final class Member {
    /// Its lane in the timeline.
    let index: Int
    /// The ports that the member advertises, where the testbed listens.
    let clientPort: Port
    let peerPort: Port
    /// The ports where the member itself listens.
    let innerClientPort: Port
    let innerPeerPort: Port
    /// Nil while it is killed.
    private(set) var process: ChildProcess?
    private(set) var isFrozen = false
    /// Whether it is partitioned from its peers.
    var isIsolated = false
    private let directory: String

    var name: String { "n\(index + 1)" }
    var logFile: String { "\(directory)/\(name).log" }
    /// Whether it can take part in a quorum.
    var isAvailable: Bool { process != nil && !isFrozen && !isIsolated }

    init(index: Int, clientPort: Int, directory: String) throws {
        (self.index, self.directory) = (index, directory)
        (self.clientPort, peerPort) = (try Port(clientPort), try Port())
        (innerClientPort, innerPeerPort) = (try Port(), try Port())
    }

    /// Starts it with flags that etcd 3.4 and later have too.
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
        (self.process, isFrozen) = (nil, false)
        process.send(SIGKILL)
        try await process.waitForExit()
    }

    func freeze() async throws {
        guard let process else { return }
        isFrozen = true
        process.send(SIGSTOP)
        try await wait { ProcessEntry(process.pid)?.isStopped ?? true }
        // Its other threads stop a moment after the first.
        try await sleep(microseconds: .milliseconds(20))
    }

    func thaw() {
        isFrozen = false
        process?.send(SIGCONT)
    }

    /// Throws if it has exited without being killed.
    func check() throws {
        guard let status = process?.status else { return }
        let lines = (System.contents(logFile) ?? "").split(separator: "\n").suffix(10)
        throw TestbedError(
            (["member \(name) exited with status \(status)"] + lines).joined(separator: "\n"))
    }
}
