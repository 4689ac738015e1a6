// MembersCommand.swift: the commands for automatic membership: bootstrap and leave.
// Belongs here: their flags and retry loops. Never here: the members' side (BootstrapParticipant.swift,
// Executor+Joining.swift), reading the replica count (StatefulSet.swift).

internal import Etcd
internal import Host
internal import Logging
internal import Machine
internal import Member
internal import NIOPosix
internal import Offline
internal import Settings
internal import Storage
internal import Transport

/// `martlet bootstrap` and `martlet leave`, and the flags that they share with `martlet scale`.
enum MembersCommand {
    static let all = [bootstrap, ScaleCommand.command, leave]

    /// The server flags, also read from the environment, with which these commands authenticate as a peer.
    static let shared = [
        "name", "initial-advertise-peer-urls", "initial-cluster-token", "martlet-members",
        "martlet-join-token-file", "peer-cert-file", "peer-key-file", "peer-client-cert-file",
        "peer-client-key-file", "peer-trusted-ca-file", "peer-auto-tls",
    ]

    static func wait(_ text: String) -> CommandFlag {
        CommandFlag("wait", default: text, help: "How long to keep retrying.")
    }

    // MARK: bootstrap

    private static let bootstrap = Command(
        words: ["bootstrap"], aliases: ["found"],
        spec: CommandSpec(
            usage: "bootstrap [--members=HOST,...]",
            purpose: "create a cluster of the waiting members",
            summary: """
                Bootstraps a cluster with exactly these initial members, which must have been started with
                --martlet-members and without data. Waits until all of them respond. If they already have a
                cluster, does nothing (members without data join it), or fails if that cluster has no quorum.
                On a member's machine it needs no flags, because it reads that member's configuration.
                """,
            fileCount: 0,
            flags: [
                CommandFlag(
                    "members", default: "",
                    help:
                        "HOST[:PORT] or peer URL of each initial member, once each. Defaults to --martlet-members."
                ),
                wait("5m"),
            ], shared: shared),
        run: bootstrapCluster)

    private static func bootstrapCluster(_ flags: CommandFlags) throws(CommandError) {
        let client = try PeerCommandClient(flags)
        let words =
            flags.isGiven("members")
            ? MemberSeeds.words(of: flags.text("members"))
            : client.configuration.martletMembers.words
        guard !words.isEmpty, words.count <= ClusterLimits.membersMax else {
            throw .usage("--members must list the initial members: HOST:PORT,HOST:PORT,HOST:PORT")
        }
        let seeds = try words.map { word throws(CommandError) in try MemberSeeds(command: word) }
        var lastReason = ""
        var isBootstrapping = false
        while true {
            var faults: [String: String] = [:]
            let round = try zip(words, seeds).map { word, seed throws(CommandError) in
                (word, try client.probe(of: seed, named: word, fault: &faults[word]))
            }
            let step = BootstrapStep(
                round.map { (address: $0, response: $1?.participant) },
                token: client.configuration.initialClusterToken, errors: faults)
            let participants = round.compactMap { $1?.participant }
            switch step {
            case .done:
                let cluster = participants.map(\.clusterID).first { $0 != 0 } ?? 0
                guard isBootstrapping else {
                    return Console.printLine(
                        "cluster \(cluster.idText) is already running: nothing was bootstrapped")
                }
                return Console.printLine(
                    "bootstrapped cluster \(cluster.idText) with \(participants.map(\.name).joined(separator: ", "))"
                )
            case .refuse(let reason): throw .refused(reason)
            case .propose(let deliveries):
                for delivery in deliveries {
                    guard let (target, participant) = round[delivery.index].1 else { continue }
                    if let refusal = client.sendBootstrapRequest(
                        delivery.proposal, at: target, participant)
                    {
                        reportWaiting(refusal, &lastReason)
                    } else {
                        isBootstrapping = true
                    }
                }
            case .wait(let reason), .noQuorum(let reason): reportWaiting(reason, &lastReason)
            }
            // A longer pause would delay the new cluster.
            try client.pause(step, milliseconds: 150)
        }
    }

    /// Prints the reason for waiting whenever it changes.
    private static func reportWaiting(_ reason: String, _ lastReason: inout String) {
        if reason != lastReason { Console.warn("martlet: waiting: \(reason)") }
        lastReason = reason
    }

    // MARK: leave

    private static let leave = Command(
        words: ["leave"],
        spec: CommandSpec(
            usage: "leave --if-beyond",
            purpose: "leave a StatefulSet that is scaled down",
            summary: """
                On scale-down, waits until this member has left the cluster; otherwise does nothing. Meant for
                the preStop hook of a StatefulSet, whose replica count it reads with the pod's service account.
                If it times out, the leader removes the member later.
                """,
            fileCount: 0,
            flags: [
                CommandFlag(
                    "if-beyond", default: "false",
                    help: "Leave only if this member is outside the desired cluster size. Required."
                ),
                wait("1m"),
            ], shared: shared),
        run: leaveCluster)

    private static func leaveCluster(_ flags: CommandFlags) throws(CommandError) {
        guard try flags.boolean("if-beyond") else {
            throw .usage(
                "leave needs --if-beyond: a member leaves only when the cluster is scaled down")
        }
        let client = try PeerCommandClient(flags)
        var request = PeerCommandClient.sizeQuery
        if let set = StatefulSet.current {
            do throws(KubernetesError) {
                // No member leaves in a full shutdown or a rolling update, so the cluster is not contacted.
                guard let desired = try set.desiredState(), !desired.keepsThisPod else { return }
                request = desired.request
            } catch {
                // Continue anyway: the cluster may know the count, because its leader polls the StatefulSet too.
                Console.warn(
                    "martlet: cannot read the StatefulSet's replica count: \(error.reason)")
                // Uninstalling deletes the role and the Service too, so retries would only delay the shutdown.
                if error.isDenied, !client.isReportedSurplus() { return }
            }
        }
        let name = client.configuration.name
        while true {
            let response = try client.declareDesiredSize(request)
            switch LeavingStep(response, to: request, of: name) {
            case .done: return
            case .stays(let reason): return Console.warn("martlet: \(name) stays: \(reason)")
            case .wait(let reason): try client.pause(.wait(reason))
            case .leaving:
                Console.warn(
                    "martlet: \(name) is outside the desired size of \(response.count): leaving")
                try client.pause(.wait("the others have to catch up first"))
            }
        }
    }
}

extension MemberSeeds {
    /// Parses one element of `--members`.
    fileprivate init(command word: String) throws(CommandError) {
        do throws(ValueError) {
            try self.init(word)
        } catch {
            throw .usage("--members: \"\(word)\" is not valid: expected \(error.expected)")
        }
    }
}
