// ClusterJoin.swift: in k8s-dqlite mode, adds a new node to the cluster that init.yaml names.
// Belongs here: requesting membership. Never here: joining as the added member (Bootstrapper.swift).

internal import Etcd
internal import Glibc
internal import Logging
internal import Machine
internal import Member
internal import Settings
internal import Transport

/// Calls the cluster's nodes in turn, with their shared certificate, until one of them has added this node.
struct ClusterJoin {
    let configuration: Configuration
    let logger: Logger

    private static let pauseMicroseconds: UInt32 = 500_000
    private static let reportIntervalNanoseconds: UInt64 = 5_000_000_000

    /// Blocks until this node is added, and returns the configuration for joining.
    func run() throws(NodeError) -> Configuration {
        let nodes = configuration.k8sDqlite.folder.cluster
        logger.info("joining a cluster", metadata: ["nodes": "\(nodes.joined(separator: ", "))"])
        var nextReport: UInt64 = 0
        while true {
            var reasons: [String] = []
            for node in nodes {
                guard let url = configuration.k8sDqlite.peerURL(of: node) else { continue }
                let target = configuration.k8sDqlite.target(url)
                do throws(ClientError) {
                    return joined(try addMember(at: target))
                } catch {
                    reasons.append("\(node): \(error)")
                    // A node that refused the call speaks gRPC, so skip the dqlite probe, which it would reject.
                    if case .refused = error { continue }
                }
                guard !DqliteProbe.isServed(at: target) else {
                    throw .transport(
                        """
                        \(node) is a running k8s-dqlite, which cannot form a cluster with Martlet. Migrate that \
                        node first: it keeps its data, and this node can then join it
                        """
                    )
                }
            }
            if MonotonicClock.nanoseconds >= nextReport {
                nextReport = MonotonicClock.nanoseconds + Self.reportIntervalNanoseconds
                logger.warning(
                    "the cluster has not accepted this node yet",
                    metadata: ["reason": "\(reasons.joined(separator: "; "))"])
            }
            usleep(Self.pauseMicroseconds)
        }
    }

    /// Adds this node unless an earlier start did so, and returns all members.
    private func addMember(at target: ClientTarget) throws(ClientError) -> [WireMember] {
        let client = try GRPCClient(to: target)
        let urls = configuration.initialAdvertisePeerURLs.map(\.description)
        var list = MemberListRequest.empty
        list.linearizable = true
        let known = try requestMembers(client, .memberList, list.encoded())
        guard !known.contains(where: { $0.peerURLs == urls }) else { return known }
        var addition = MemberAddRequest.empty
        addition.peerURLs = urls
        return try requestMembers(client, .memberAdd, addition.encoded())
    }

    private func requestMembers(
        _ client: GRPCClient, _ method: Method, _ request: [UInt8]
    ) throws(ClientError) -> [WireMember] {
        try client.begin(method.path, request)
        var members: [WireMember] = []
        while let message = try client.next() {
            do throws(WireError) {
                // BootstrapResponse is a wire-compatible superset of MemberListResponse.
                members =
                    method == .memberAdd
                    ? try MemberAddResponse(decoding: message).members
                    : try BootstrapResponse(decoding: message).members
            } catch {
                throw .protocolError(reason: "cannot decode its response: \(error)")
            }
        }
        return members
    }

    private func joined(_ members: [WireMember]) -> Configuration {
        var configuration = configuration
        let own = configuration.initialAdvertisePeerURLs
        configuration.initialClusterState = .existing
        configuration.initialCluster = members.map { member in
            let urls = member.peerURLs.compactMap(EndpointURL.init(valid:))
            return InitialMember(
                name: urls == own ? configuration.name : member.name, peerURLs: urls)
        }
        return configuration
    }
}
