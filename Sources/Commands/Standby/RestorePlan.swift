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

    let verifiesCertificates: Bool
    /// Whether the members have to be given the URLs of etcd.
    let needsSetting: Bool
    private let survey: Survey
    private let targets: [RollbackTarget]
    /// The same for every run until the switch, and different from that of the former source.
    private let token: String

    /// Throws unless all members can take part in a rollback.
    ///
    /// - Parameter etcd: the client URLs that the members are about to get; nil for those that they have.
    init(by client: StandbyClient, epoch: UInt64, etcd: [String]?) throws(CommandError) {
        let survey = try client.settledSurvey()
        self.survey = survey
        token = "rollback-\((survey.newest?.clusterID ?? 0).idText)-\(epoch)"
        let states = try RelayCommands.states(in: survey, needsSource: etcd == nil)
        verifiesCertificates = states.contains(where: \.verifiesCertificates)
        needsSetting = etcd != nil && states.contains { $0.target?.endpoints != etcd }
        if needsSetting {
            try ConfigClient.requireSourceSetting(in: survey)
            // This needs the same permission as the change.
            _ = try ConfigClient(client.endpoints).read()
        }
        targets = try zip(survey.members, states).map { (member, state) throws(CommandError) in
            let name = RowText.line(member.name)
            guard var target = state.target else {
                throw .refused("\(name) runs an older release: upgrade it")
            }
            target.endpoints = etcd ?? target.endpoints
            guard let problem = Self.loginProblem(of: target) else { return target }
            throw .refused(
                "etcd will have this cluster's users, and would refuse \(name): \(problem). Correct the users, "
                    + "or give the members another login: see \"The login for etcd\" in Rollback.md"
            )
        }
    }

    private static func loginProblem(of target: RollbackTarget) -> String? {
        guard !target.isLoginUnchecked else {
            return "it has not checked its login against the newest users"
        }
        guard target.loginProblem.isEmpty else { return RowText.line(target.loginProblem) }
        let isPlain = target.endpoints.contains { EndpointURL(valid: $0)?.scheme.isSecure == false }
        return target.loginNeedsTLS && isPlain
            ? "it has no login, and its certificate needs https" : nil
    }

    /// The commands for each host of etcd, and the flags that it needs.
    ///
    /// - Parameter given: the value of `--initial-cluster`.
    func text(snapshot: String, members given: String) throws(CommandError) -> String {
        let members = try given.isEmpty ? derivedMembers() : Self.members(in: given)
        let cluster = members.map { "\($0.name)=\($0.peerURL)" }.joined(separator: ",")
        let commands = members.map { name, url in
            "  # on \(url.host)\n  etcdutl snapshot restore \(snapshot) --data-dir=back.etcd "
                + "--name=\(name.shellWord) --initial-advertise-peer-urls=\(url.description.shellWord) "
                + "--initial-cluster-token=\(token) --initial-cluster=\(cluster.shellWord)"
        }
        let reports = survey.members.compactMap(\.report)
        // etcd neither compresses values nor fills its pages.
        let quota = reports.map { max($0.quotaBytes, 4 * $0.bytesInUse) }.reduce(
            Self.quotaBytesMin, max)
        let bytes = targets.map(\.requestBytesMax).reduce(0, max) + Self.requestMarginBytes
        let operations = targets.map(\.operationsMax).reduce(Self.operationsMin, max)
        var lines = commands
        if given.isEmpty {
            lines.append(
                "These peer URLs are a guess. If etcd's settings have others, pass its --initial-cluster."
            )
        }
        lines += [
            "Start etcd with at least these limits\(retention.isEmpty ? "" : ", and this history retention"):",
            "  --quota-backend-bytes=\(quota) --max-request-bytes=\(bytes) --max-txn-ops=\(operations)\(retention)",
        ]
        if targets.contains(where: {
            !$0.hasTLSFiles && $0.endpoints.contains { $0.hasPrefix("https:") }
        }) {
            lines.append(
                "The members have no CA or certificate for etcd: see \"The login for etcd\" in Rollback.md."
            )
        }
        return lines.joined(separator: "\n")
    }

    /// The flags with which etcd compacts as this cluster does; empty if it does not.
    private var retention: String {
        let text =
            (survey.leader?.report ?? survey.newest)?.config?[.historyRetention]?.text
            ?? ClusterSetting.off
        guard text != ClusterSetting.off else { return "" }
        let (count, unit) = text.splitOnce(at: " ")
        // etcd knows no days.
        let period = text.hasSuffix("d") ? Int(text.dropLast()).map { "\(24 * $0)h" } : nil
        return " --auto-compaction-mode=\(unit == nil ? "periodic" : "revision") "
            + "--auto-compaction-retention=\((period ?? count).shellWord)"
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
