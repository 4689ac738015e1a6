// MembersCommand.swift: the commands for automatic membership: bootstrap, scale, leave.
// Belongs here: their flags, and asking until it is done. Never here: what members answer (BootstrapParticipant.swift,
// Executor+Joining.swift), how many a StatefulSet is to have (StatefulSet.swift).

internal import Etcd
internal import Logging
internal import Machine
internal import Member
internal import NIOPosix
internal import Offline
internal import Settings
internal import Storage
internal import Transport

/// `martlet bootstrap`, `martlet scale` and `martlet leave`.
enum MembersCommand {
    static let all = [bootstrap, scale, leave]

    /// Who asks is known as members know each other; variables count too, as a member's own has them.
    private static let shared = [
        "name", "initial-advertise-peer-urls", "initial-cluster-token", "martlet-members",
        "martlet-join-token-file", "peer-cert-file", "peer-key-file", "peer-client-cert-file",
        "peer-client-key-file", "peer-trusted-ca-file", "peer-auto-tls",
    ]

    private static func wait(_ text: String) -> CommandFlag {
        CommandFlag("wait", default: text, "How long to keep retrying.")
    }

    // MARK: bootstrap

    private static let bootstrap = Command(
        words: ["bootstrap"], aliases: ["found"],
        form: CommandForm(
            usage: "bootstrap --members=HOST,HOST,HOST",
            summary: """
                Bootstraps a cluster with exactly these initial members, which must have been started with
                --martlet-members and without data. Waits until all of them respond. If they already have a
                cluster, does nothing (members without data join it), or fails if that cluster has no quorum.
                Reads the same environment variables as a member, such as ETCD_PEER_CERT_FILE.
                "martlet found" is an alias of this command.
                """,
            fileCount: 0,
            flags: [
                CommandFlag(
                    "members", default: "",
                    "HOST[:PORT] or peer URL of each initial member, once each."),
                wait("5m"),
            ], shared: shared),
        run: bootstrapCluster)

    private static func bootstrapCluster(_ flags: CommandFlags) throws(OfflineError) {
        let caller = try MemberCaller(flags)
        let words = MemberSeeds.words(of: flags.text("members"))
        guard !words.isEmpty, words.count <= ClusterLimits.membersMax else {
            throw .usage("--members must list the initial members: HOST:PORT,HOST:PORT,HOST:PORT")
        }
        let seeds = try words.map { word throws(OfflineError) in try MemberSeeds(command: word) }
        var told = ""
        var isBootstrapping = false
        while true {
            let round = try zip(words, seeds).map { word, seed throws(OfflineError) in
                (word, try caller.answer(of: seed, calledBy: word))
            }
            let step = BootstrapStep(
                round.map { (place: $0, answer: $1?.seat) },
                token: caller.configuration.initialClusterToken)
            let seats = round.compactMap { $1?.seat }
            switch step {
            case .done:
                let cluster = seats.map(\.clusterID).first { $0 != 0 } ?? 0
                guard isBootstrapping else {
                    return Console.say(
                        "cluster \(cluster.idText) is already running: nothing was bootstrapped")
                }
                return Console.say(
                    "bootstrapped cluster \(cluster.idText) with \(seats.map(\.name).joined(separator: ", "))"
                )
            case .refuse(let reason): throw .refused(reason)
            case .order(let letters):
                for letter in letters {
                    guard let (at, seat) = round[letter.place].1 else { continue }
                    if let refusal = caller.order(letter.order, at: at, seat) {
                        say(refusal, &told)
                    } else {
                        isBootstrapping = true
                    }
                }
            case .wait(let reason), .noQuorum(let reason): say(reason, &told)
            }
            try caller.pause(step)
        }
    }

    /// Tells why it takes longer, once for each reason.
    private static func say(_ reason: String, _ told: inout String) {
        if reason != told { Console.warn("martlet: waiting: \(reason)") }
        told = reason
    }

    // MARK: scale

    private static let scale = Command(
        words: ["scale"],
        form: CommandForm(
            usage: "scale N",
            summary: """
                Sets the desired cluster size; 0 clears it. Surplus members leave one at a time, starting with
                the last by name, and new members may join up to that size. Not needed on Kubernetes: see
                "martlet leave".
                """,
            fileCount: 1, flags: [wait("1m")], shared: shared),
        run: setNumber)

    private static func setNumber(_ flags: CommandFlags) throws(OfflineError) {
        guard let count = Int64(flags.files[0]),
            (0...Int64(ClusterLimits.membersMax)).contains(count)
        else { throw .usage("N must be a number of members, at most \(ClusterLimits.membersMax)") }
        let answer = try declare(.with { $0.count = count }, by: try MemberCaller(flags))
        let leaving =
            answer.beyond.isEmpty ? "" : "; to leave: \(answer.beyond.joined(separator: ", "))"
        Console.say(
            "\(answer.members.count) members, desired size \(count == 0 ? "not set" : "\(count)")\(leaving)"
        )
    }

    private static func declare(
        _ request: DeclareMembersRequest, by caller: MemberCaller
    ) throws(OfflineError) -> DeclareMembersAnswer {
        while true {
            let outcome = caller.change(.declareQuestion, request)
            guard case .message(let bytes) = outcome else {
                try caller.pause(.wait(outcome.refusal ?? ""))
                continue
            }
            guard let answer = DeclareMembersAnswer(valid: bytes) else {
                throw .refused("cannot decode a member's response")
            }
            return answer
        }
    }

    // MARK: leave

    private static let leave = Command(
        words: ["leave"],
        form: CommandForm(
            usage: "leave --if-beyond",
            summary: """
                On scale-down, waits until this member has left the cluster; otherwise does nothing. Meant for
                the preStop hook of a StatefulSet, whose replica count it reads with the pod's service account.
                If it times out, the leader removes the member later.
                """,
            fileCount: 0,
            flags: [
                CommandFlag(
                    "if-beyond", default: "false",
                    "Leave only if this member is outside the desired cluster size. Required."),
                wait("1m"),
            ], shared: shared),
        run: leaveCluster)

    private static func leaveCluster(_ flags: CommandFlags) throws(OfflineError) {
        guard try flags.boolean("if-beyond") else {
            throw .usage(
                "leave needs --if-beyond: a member leaves only when the cluster is scaled down")
        }
        let caller = try MemberCaller(flags)
        // Less than nothing only asks.
        var request = DeclareMembersRequest.with { $0.count = -1 }
        if let set = StatefulSet.ofThisPod {
            do throws(StatefulSet.Fault) {
                // Nobody leaves where all stop, nor in a rolling update: then the cluster is not even asked.
                guard let wish = try set.wish(), !wish.keepsThisPod else { return }
                request = wish.request
            } catch {
                // The cluster may know more, and its leader goes on looking.
                Console.warn(
                    "martlet: cannot read the StatefulSet's replica count: \(error.reason)")
            }
        }
        let name = caller.configuration.name
        while true {
            let answer = try declare(request, by: caller)
            switch LeavingStep(answer, to: request, of: name) {
            case .done: return
            case .stays(let reason): return Console.warn("martlet: \(name) stays: \(reason)")
            case .wait(let reason): try caller.pause(.wait(reason))
            case .leaving:
                Console.warn(
                    "martlet: \(name) is outside the desired size of \(answer.count): leaving")
                try caller.pause(.wait("the others have to catch up first"))
            }
        }
    }
}

extension MemberSeeds {
    /// Reads a word of a command line.
    fileprivate init(command word: String) throws(OfflineError) {
        do throws(ValueProblem) {
            try self.init(word)
        } catch {
            throw .usage("--members: \"\(word)\" is not valid: expected \(error.expected)")
        }
    }
}
