// MembersCommand.swift: the commands for automatic membership: bootstrap and leave.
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

/// `martlet bootstrap` and `martlet leave`, and the flags that they share with `martlet scale`.
enum MembersCommand {
    static let all = [bootstrap, ScaleCommand.command, leave]

    /// Who asks is known as members know each other; variables count too, as a member's own has them.
    static let shared = [
        "name", "initial-advertise-peer-urls", "initial-cluster-token", "martlet-members",
        "martlet-join-token-file", "peer-cert-file", "peer-key-file", "peer-client-cert-file",
        "peer-client-key-file", "peer-trusted-ca-file", "peer-auto-tls",
    ]

    static func wait(_ text: String) -> CommandFlag {
        CommandFlag("wait", default: text, "How long to keep retrying.")
    }

    // MARK: bootstrap

    private static let bootstrap = Command(
        words: ["bootstrap"], aliases: ["found"],
        form: CommandForm(
            usage: "bootstrap [--members=HOST,...]",
            purpose: "create a cluster of the waiting members",
            summary: """
                Bootstraps a cluster with exactly these initial members, which must have been started with
                --martlet-members and without data. Waits until all of them respond. If they already have a
                cluster, does nothing (members without data join it), or fails if that cluster has no quorum.
                On a member's machine it needs no flags, because it reads that member's configuration.
                "martlet found" is an alias of this command.
                """,
            fileCount: 0,
            flags: [
                CommandFlag(
                    "members", default: "",
                    "HOST[:PORT] or peer URL of each initial member, once each. Defaults to --martlet-members."
                ),
                wait("5m"),
            ], shared: shared),
        run: bootstrapCluster)

    private static func bootstrapCluster(_ flags: CommandFlags) throws(OfflineError) {
        let caller = try MemberCaller(flags)
        let words =
            flags.isGiven("members")
            ? MemberSeeds.words(of: flags.text("members"))
            : caller.configuration.martletMembers.words
        guard !words.isEmpty, words.count <= ClusterLimits.membersMax else {
            throw .usage("--members must list the initial members: HOST:PORT,HOST:PORT,HOST:PORT")
        }
        let seeds = try words.map { word throws(OfflineError) in try MemberSeeds(command: word) }
        var told = ""
        var isBootstrapping = false
        while true {
            var faults: [String: String] = [:]
            let round = try zip(words, seeds).map { word, seed throws(OfflineError) in
                (word, try caller.answer(of: seed, calledBy: word, fault: &faults[word]))
            }
            let step = BootstrapStep(
                round.map { (place: $0, answer: $1?.seat) },
                token: caller.configuration.initialClusterToken, faults: faults)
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

    // MARK: leave

    private static let leave = Command(
        words: ["leave"],
        form: CommandForm(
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
            let answer = try caller.declare(request)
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
