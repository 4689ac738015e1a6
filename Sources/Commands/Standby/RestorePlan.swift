// RestorePlan.swift: the commands that restore the etcd of a rollback.
// Belongs here: its members and limits. Never here: the rollback (RollbackCommand.swift).

internal import Diagnostics
internal import Etcd
internal import Member
internal import Offline

struct RestorePlan {
    private typealias EtcdMember = (name: String, peerURL: EndpointURL)

    /// A replayed transaction has a condition that the client's request did not have.
    private static let requestMarginBytes: Int64 = 64 << 10
    private static let operationsMin: Int64 = 128
    private static let quotaBytesMin: Int64 = 2 << 30

    private let survey: Survey
    private let targets: [RollbackTarget]
    /// The same for every run until the switch, and different from that of the former source.
    private let token: String

    /// Throws unless all members can take part in a rollback.
    init(_ survey: Survey, epoch: UInt64) throws(CommandError) {
        self.survey = survey
        token = "rollback-\((survey.newest?.clusterID ?? 0).idText)-\(epoch)"
        targets = try zip(survey.members, try RelayCommands.states(in: survey)).map {
            (member, state) throws(CommandError) in
            guard let target = state.target else {
                throw .refused("\(RowText.line(member.name)) runs an older release: upgrade it")
            }
            return target
        }
    }

    /// - Parameter given: the value of `--initial-cluster`.
    func text(members given: String) throws(CommandError) -> String {
        let members = try given.isEmpty ? derivedMembers() : Self.members(in: given)
        let cluster = members.map { "\($0.name)=\($0.peerURL)" }.joined(separator: ",")
        let commands = members.map { name, url in
            "  # on \(url.host)\n  etcdutl snapshot restore back.db --data-dir=back.etcd --name=\(name.shellWord) "
                + "--initial-advertise-peer-urls=\(url.description.shellWord) --initial-cluster-token=\(token) "
                + "--initial-cluster=\(cluster.shellWord)"
        }
        let reports = survey.members.compactMap(\.report)
        // etcd neither compresses values nor fills its pages.
        let quota = reports.map { max($0.quotaBytes, 4 * $0.bytesInUse) }.reduce(
            Self.quotaBytesMin, max)
        let bytes = targets.map(\.requestBytesMax).reduce(0, max) + Self.requestMarginBytes
        let operations = targets.map(\.operationsMax).reduce(Self.operationsMin, max)
        return """
            etcd gets no API v2 keys and no quota rules.
            Stop any old etcd, start "martlet rollback", save a snapshot as back.db, and restore it on each host:
            \(commands.joined(separator: "\n"))
            Start etcd with at least these limits:
              --quota-backend-bytes=\(quota) --max-request-bytes=\(bytes) --max-txn-ops=\(operations)
            """
    }

    /// One member for each client URL, with the next port for its peers; loopback stands for each member's own host.
    private func derivedMembers() throws(CommandError) -> [EtcdMember] {
        var members: [EtcdMember] = []
        for (member, target) in zip(survey.members, targets) {
            let own = member.row.peerURLs.first.flatMap(EndpointURL.init(valid:))
            for url in target.endpoints.compactMap(EndpointURL.init(valid:)) {
                guard !url.scheme.isUnix else {
                    throw .usage("etcd has a Unix socket: pass --initial-cluster")
                }
                let host =
                    url.isLoopback && target.endpoints.count == 1 && own?.isLoopback == false
                    ? own?.host : nil
                let peerURL = EndpointURL(
                    scheme: url.scheme, host: host ?? url.host, port: url.port + 1)
                guard !members.contains(where: { $0.peerURL == peerURL }) else { continue }
                members.append(
                    (host == nil ? "e\(members.count + 1)" : RowText.line(member.name), peerURL))
            }
        }
        return members
    }

    private static func members(in text: String) throws(CommandError) -> [EtcdMember] {
        var members: [EtcdMember] = []
        for entry in text.split(whereSeparator: { $0 == "," || $0.isWhitespace }) {
            let parts = entry.split(separator: "=", maxSplits: 1).map(String.init)
            guard parts.count == 2, let url = EndpointURL(valid: parts[1]),
                !members.contains(where: { $0.name == parts[0] || $0.peerURL == url })
            else {
                throw .usage(
                    "--initial-cluster needs one NAME=PEER_URL for each member, not \(RowText.line("\(entry)"))"
                )
            }
            members.append((parts[0], url))
        }
        return members
    }
}
