// Cluster.swift: three unmodified servers, and the relays between them.
// Belongs here: starting, partitions, copies of the data. Never here: requests (Administrator.swift).

import SimulationShared

final class Cluster {
    let members: [Member]
    let admin: Administrator
    private let server: String
    private let workspace: Workspace
    private var links: [ObjectIdentifier: (ends: [Member?], socket: Socket)] = [:]

    /// Reserves the ports; the client ports are `firstPort` and the next two, or free ports if it is 0.
    init(server: String, firstPort: Int, in workspace: Workspace) throws {
        self.server = server
        self.workspace = workspace
        members = try (0..<3).map {
            try Member(
                index: $0, clientPort: firstPort == 0 ? 0 : firstPort + $0,
                directory: workspace.path)
        }
        admin = Administrator(members)
    }

    func bootstrap() async throws {
        for member in members {
            try await member.peerPort.listen { await self.relay($0, to: member) }
        }
        try await heal()
    }

    /// Ends all partitions, starts or thaws all members, and waits until each serves a linearizable read.
    func heal() async throws {
        for member in members {
            member.isIsolated = false
            member.thaw()
            if member.process == nil { try await member.start(server, among: members) }
        }
        for member in members {
            let serves = try await wait(atMost: .seconds(60)) {
                try check()
                return await admin.serves(member)
            }
            guard serves else { throw TestbedError("member \(member.name) does not serve reads") }
        }
    }

    /// Throws if a member has exited without being killed.
    func check() throws {
        for member in members { try member.check() }
    }

    /// Partitions a member from its peers; clients can still reach it.
    func isolate(_ member: Member) {
        member.isIsolated = true
        for link in links.values where link.ends.contains(where: { $0 === member }) {
            link.socket.reset()
        }
    }

    private func relay(_ socket: Socket, to member: Member) async {
        let pid = ProcessTable.owner(of: socket, among: members.compactMap { $0.process?.pid })
        let ends = [member, members.first { pid != nil && $0.process?.pid == pid }]
        guard !ends.contains(where: { $0?.isIsolated == true }) else { return socket.reset() }
        links[ObjectIdentifier(socket)] = (ends, socket)
        defer { links[ObjectIdentifier(socket)] = nil }
        guard let inner = await Socket.connect(to: member.innerPeerPort.number) else {
            return socket.reset()
        }
        Task { await Self.copy(from: inner, to: socket) }
        await Self.copy(from: socket, to: inner)
    }

    private static func copy(from source: Socket, to destination: Socket) async {
        while let bytes = await source.read() { await destination.write(bytes) }
        destination.close()
    }

    /// Copies the data of all members at one instant, as a snapshot of their disks would.
    func backUp() async throws {
        for member in members { try await member.freeze() }
        try await workspace.run("cp", "-a", "\(workspace.path)/data", "\(workspace.path)/backup")
        try await heal()
    }

    /// Restarts all members from the copy that `backUp` made.
    func restore() async throws {
        for member in members { try await member.kill() }
        try await workspace.run("rm", "-r", "\(workspace.path)/data")
        try await workspace.run("mv", "\(workspace.path)/backup", "\(workspace.path)/data")
        try await heal()
    }
}
