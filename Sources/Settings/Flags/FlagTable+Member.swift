// FlagTable+Member.swift: the flags for a member's identity, listeners, Raft settings and cluster.
// Belongs here: their table entries.
// Source: etcd --help of 3.4.45 to 3.7.1 (names and defaults).

internal import Etcd

extension FlagTable {
    private static let peersArePinged =
        "an unresponsive peer is always reconnected after three missed pings (6 s)"

    static let member: [Flag] = [
        Flag(
            "name", default: "default", group: .member, value: .text(\.name),
            help: "Human-readable name of this member."),
        Flag(
            "data-dir", default: "${name}.martlet", group: .member, value: .text(\.dataDirectory),
            help: "Path to the data directory, which is created with mode 0700."),
        Flag(
            "wal-dir", default: "", group: .member, value: .text(\.walDirectory),
            help:
                "Dedicated WAL directory, used at the first start. If empty, the WAL is in --data-dir."
        ),
        Flag(
            "listen-client-urls", default: "http://localhost:2379", group: .member,
            value: .bindURLs(\.listenClientURLs), help: "URLs to listen on for client traffic."),
        Flag(
            "listen-client-http-urls", default: "", group: .member,
            value: .bindURLs(\.listenClientHTTPURLs, mayBeEmpty: true),
            help:
                "URLs to listen on for HTTP requests. If set, --listen-client-urls serves only gRPC."
        ),
        Flag(
            "listen-metrics-urls", default: "", group: .member,
            value: .bindURLs(\.listenMetricsURLs, mayBeEmpty: true),
            help: "Additional URLs that serve only /metrics, the health checks and the status page."
        ),
        Flag(
            "listen-peer-urls", default: "http://localhost:2380", group: .member,
            value: .bindURLs(\.listenPeerURLs), help: "URLs to listen on for peer traffic."),
        Flag(
            "snapshot-count", default: "10000", group: .member,
            support: .withoutEffect("checkpoints are triggered by the memory that dirty pages use"),
            value: .unsignedNumber, help: "Number of log entries between database checkpoints."),
        Flag(
            "heartbeat-interval", default: "100", group: .member,
            value: .integer(\.heartbeatIntervalMilliseconds, in: 1...50_000),
            help: "Interval between the leader's heartbeats, in milliseconds."),
        Flag(
            "election-timeout", default: "1000", group: .member,
            value: .integer(\.electionTimeoutMilliseconds, in: 1...Int(Int32.max)),
            help: """
                Election timeout in milliseconds. Setting this flag, even to its default, turns fast failover \
                (about 250 ms) off unless --martlet-failover-timeout is set: followers then wait one to two timeouts, \
                as in etcd.
                """),
        Flag(
            "martlet-failover-timeout", default: "0", group: .member,
            value: .custom("number") { text, configuration throws(ValueError) in
                guard let count = GoDuration.count(of: .milliseconds(1), in: text), count >= 0
                else {
                    throw ValueError(expected: "whole milliseconds, such as 500 or 500ms")
                }
                configuration.failoverTimeoutMilliseconds = Int(count)
            },
            help: """
                Milliseconds of missed heartbeats after which fast failover replaces the leader, even if \
                --election-timeout is set. 0 means 2.5 heartbeat intervals, and at least 250.
                """),
        Flag(
            "martlet-failover-adaptive", default: "true", group: .member,
            value: .boolean(\.isFailoverAdaptive),
            help: """
                Lengthen the failover timeout after heartbeat gaps. False suits links that lose packets.
                """),
        Flag(
            "martlet-leader-priority", default: "0", group: .member,
            value: .integer(\.leaderPriority, in: -1000...1000),
            help: """
                The leadership moves to a healthy member with a higher priority, from -1000 to 1000. A low one never \
                prevents an election.
                """),
        Flag(
            "martlet-close-when-sick", default: "true", group: .member,
            value: .boolean(\.closesWhenSick),
            help:
                "Turn clients away while their requests would fail on this member, and another serves."
        ),
        Flag(
            "martlet-close-when-isolated", default: "false", group: .member,
            value: .boolean(\.closesWhenIsolated),
            help: """
                Without a leader, turn clients away instead of serving serializable reads. Recommended if all clients \
                have several endpoints.
                """),
        Flag(
            "martlet-quorum-first", default: "true", group: .member,
            value: .boolean(\.isQuorumFirst),
            help: """
                Send isolated requests to the fastest quorum first, which saves CPU time and fsyncs. The other members \
                persist a write up to 50 ms later.
                """),
        Flag(
            "initial-election-tick-advance", default: "true", group: .member,
            support: .withoutEffect("the first election uses the same timeouts as any other"),
            value: .anyBoolean,
            help: "Shorten the first election timeout after startup."),
        Flag(
            "pre-vote", default: "true", group: .member, value: .boolean(\.preVote),
            help:
                "Use Raft pre-vote: a member campaigns only if it can win. Disabling it turns fast failover off."
        ),
        Flag(
            "martlet-log-retention-bytes", default: "268435456", group: .member,
            value: .size { $0.logRetentionBytes = $1 },
            help:
                "Bytes of Raft log to retain for lagging members. A member that lags further receives a snapshot."
        ),
        Flag(
            "martlet-memory-limit", default: "0", group: .member,
            value: .size { $0.memoryLimitBytes = $1 },
            help: """
                Memory in bytes that the member stays within, at least 64 MiB. The cgroup's limit applies if it is \
                lower, or if this is 0. Without either, the limit is half of the machine's memory.
                """),
        Flag(
            "martlet-client-loops", default: "0", group: .member,
            value: .integer(\.clientLoops, in: 0...15),
            help: """
                Number of threads that serve clients, up to 15 and one per 128 MiB of the memory limit. 0 means one \
                fewer than there are processors.
                """),
        Flag(
            "martlet-plain-values", default: "false", group: .member,
            value: .boolean(\.keepsPlainValues),
            help: """
                Keep the cluster on format 1, in which sqlite3 can read all values in the file db. An existing cluster \
                with format 2 also needs "martlet format 1".
                """),
        Flag(
            "martlet-snapshot-bytes-per-second", default: "0", group: .member,
            value: .size { $0.snapshotBytesPerSecond = $1 == 0 ? nil : $1 },
            help:
                "Rate limit for sending a snapshot to a member, in bytes per second. 0 means no limit."
        ),
        Flag(
            "martlet-snapshot-format", default: "etcd", group: .member,
            value: .choice(\.snapshotFormat),
            help: "File format that \"etcdctl snapshot save\" receives: \"etcd\" or \"sqlite\"."),
        Flag(
            "socket-reuse-address", key: "socket-options.reuse-address", default: "false",
            group: .member,
            support: .withoutEffect("SO_REUSEADDR is always set on listeners"), value: .anyBoolean,
            help: "Set SO_REUSEADDR on listeners."),
        Flag(
            "socket-reuse-port", key: "socket-options.reuse-port", default: "false", group: .member,
            value: .boolean(\.socketReusePort),
            help: "Set SO_REUSEPORT on listeners, so that several processes can bind the same port."
        ),
        Flag(
            "raft-read-timeout", key: nil, default: "5s", group: .member,
            support: .withoutEffect(peersArePinged), value: .anyDuration,
            help: "Read timeout for peer connections."),
        Flag(
            "raft-write-timeout", key: nil, default: "5s", group: .member,
            support: .withoutEffect(peersArePinged), value: .anyDuration,
            help: "Write timeout for peer connections."),
        Flag(
            "config-file", key: nil, default: "", group: .member, value: .anyText,
            help:
                "Path to a YAML configuration file. If set, all other flags and environment variables are ignored."
        ),
        Flag(
            "version", key: nil, default: "false", group: .member, value: .anyBoolean,
            help: "Print the version and exit."),
    ]

    static let cluster: [Flag] = [
        Flag(
            "advertise-client-urls", default: "http://localhost:2379", group: .cluster,
            value: .advertisedURLs(\.advertiseClientURLs),
            help:
                "Client URLs of this member, as shown in the member list. Required with --listen-client-urls."
        ),
        Flag(
            "initial-advertise-peer-urls", default: "http://localhost:2380", group: .cluster,
            value: .advertisedURLs(\.initialAdvertisePeerURLs),
            help:
                "Peer URLs that this member advertises to the cluster. The member ID is derived from them."
        ),
        Flag(
            "initial-cluster", default: "${name}=${initial-advertise-peer-urls}", group: .cluster,
            value: .custom("members") { text, configuration throws(ValueError) in
                configuration.initialCluster = try InitialMember.list(text)
            },
            help:
                "Initial members for bootstrap, as name=url,name=url. Repeat a name to give it several URLs."
        ),
        Flag(
            "initial-cluster-state", default: "new", group: .cluster,
            value: .choice(\.initialClusterState),
            help:
                "\"new\" bootstraps a cluster. \"existing\" joins a running cluster, or rejoins it after disk loss."
        ),
        Flag(
            "initial-cluster-token", default: "etcd-cluster", group: .cluster,
            value: .text(\.initialClusterToken),
            help:
                "Token that identifies the cluster at bootstrap. Cluster and member IDs are derived from it."
        ),
        Flag(
            "discovery-srv", default: "", group: .cluster,
            value: .custom("domain") { text, configuration throws(ValueError) in
                let name = text.hasSuffix(".") ? String(text.dropLast()) : text
                guard text.isEmpty || DomainName.isValid(name) else {
                    throw ValueError(expected: "a domain such as example.com")
                }
                configuration.discovery.domain = text
            },
            help: "DNS domain whose SRV records list the initial members."),
        Flag(
            "discovery-srv-name", default: "", group: .cluster,
            value: .custom("name") { text, configuration throws(ValueError) in
                guard DiscoverySettings.isSuffix(text) else {
                    throw ValueError(expected: "at most 46 letters, digits and hyphens")
                }
                configuration.discovery.suffix = text
            },
            help:
                "Suffix of the SRV service names: NAME selects _etcd-server-NAME and _etcd-server-ssl-NAME."
        ),
        Flag(
            "strict-reconfig-check", default: "true", group: .cluster,
            value: .boolean(\.strictReconfigCheck),
            help: "Reject membership changes that would cause quorum loss."),
        Flag(
            "max-learners", default: "1", group: .cluster,
            value: .limit(\.maxLearners, in: 0...1_000),
            help: "Maximum number of learners in the cluster."),
        Flag(
            "martlet-auto-promote", default: "false", group: .cluster,
            value: .boolean(\.autoPromote),
            help: "Automatically promote each learner to voter once it has caught up."),
        Flag(
            "martlet-voter-replacement-timeout", default: "1m", group: .cluster,
            value: .custom(FlagValue.durationPlaceholder) {
                text, configuration throws(ValueError) in
                guard let timeout = GoDuration.parse(text, allowsDays: true),
                    timeout == .zero || timeout >= .seconds(1)
                else {
                    throw ValueError(expected: "0, or a duration of at least 1s, such as 90s or 5m")
                }
                configuration.voterReplacementMilliseconds = UInt64(timeout.millisecondsClamped)
            },
            help:
                "With automatic membership, how long a voter is unfit before a spare takes its vote. 0 disables this."
        ),
        Flag(
            "martlet-never-vote", default: "false", group: .cluster, value: .boolean(\.neverVotes),
            help: "With automatic membership, this member stays or becomes a learner."),
        Flag(
            "martlet-failure-domain", default: "", group: .cluster,
            value: .custom("name") { text, configuration throws(ValueError) in
                guard text.utf8.count <= 63,
                    text.allSatisfy({
                        $0.isASCII && ($0.isLetter || $0.isNumber || "._-".contains($0))
                    })
                else {
                    throw ValueError(
                        expected: "at most 63 letters, digits, dots, underscores and hyphens")
                }
                configuration.failureDomain = text
            },
            help:
                "Rack or zone of this member. Automatic membership spreads the voters over failure domains."
        ),
        Flag(
            "snapshot-catchup-entries", default: "5000", group: .cluster,
            support: .withoutEffect(
                "log retention is measured in bytes; use --martlet-log-retention-bytes"),
            former: ["experimental-snapshot-catchup-entries"], value: .anyNumber,
            help: "Number of log entries to retain for lagging members."),
    ]
}

extension InitialMember {
    /// Parses "name=url,name=url"; a repeated name gives that member several URLs.
    ///
    /// Each URL without a name is a separate member, because etcdctl prints unstarted members that way.
    static func list(_ text: String) throws(ValueError) -> [InitialMember] {
        var members: [InitialMember] = []
        for item in text.split(separator: ",") {
            let (name, url) = String(item.drop { $0 == " " }).splitOnce(at: "=")
            guard let url, !url.isEmpty else {
                throw ValueError(expected: "members as name=url,name=url")
            }
            let urls = try EndpointURL.advertisedList(url)
            if !name.isEmpty, let index = members.firstIndex(where: { $0.name == name }) {
                members[index].peerURLs += urls
            } else {
                members.append(InitialMember(name: name, peerURLs: urls))
            }
        }
        return members
    }
}
