// ScaleCommand.swift: `martlet scale`: sets the desired cluster size, and removes dead members first.
// Belongs here: its flags, detecting dead members, and output. Never here: predicting the result (ScalePlan.swift).

internal import Etcd
internal import Formatting
internal import Glibc
internal import Machine
internal import Member
internal import Offline
internal import Settings
internal import Storage

enum ScaleCommand {
    static let command = Command(
        words: ["scale"],
        spec: CommandSpec(
            usage: "scale N", purpose: "set the desired cluster size",
            summary: """
                Sets the desired cluster size; 0 clears it. Surplus members leave one at a time: first those that are
                down, then the last by name. New members may join up to that size. Not needed on Kubernetes: see
                "martlet leave". It connects with etcdctl's flags and variables, or as the member on this machine.
                """,
            fileCount: 1,
            flags: [
                CommandFlag(
                    "dry-run", default: "false", help: "Only show which members would leave."),
                MembersCommand.wait("1m"),
            ] + EndpointFlags.all, shared: MembersCommand.shared),
        run: run)

    private static func run(_ flags: CommandFlags) throws(CommandError) {
        guard let count = Int(flags.files[0]), (0...ClusterLimits.membersMax).contains(count) else {
            throw .usage("N must be a number of members, at most \(ClusterLimits.membersMax)")
        }
        let isDryRun = try flags.boolean("dry-run")
        let client = try client(for: flags)
        let members = try client.members()
        let plan = ScalePlan(
            members: members, down: try client.unavailableMembers(among: members), count: count)
        for member in plan.stayingDown {
            Console.warn("martlet: warning: \(label(member)) is down, and stays a member")
        }
        if plan.tolerance <= 0, count > 0 {
            Console.warn("martlet: warning: the result tolerates no failure")
        }
        var leaving = plan.dead.map { "\(label($0)) (down)" } + plan.surplus.map(label)
        if !isDryRun {
            for member in plan.dead { try remove(member, among: members, by: client) }
            let response = try client.declareDesiredSize(.with { $0.count = Int64(count) })
            leaving = leaving.prefix(plan.dead.count) + response.surplus.map(RowText.line)
        }
        Console.printLine(
            "\(Units.count(members.count, "member")), desired size \(count == 0 ? "not set" : "\(count)")"
                + (leaving.isEmpty ? "" : "; to leave: \(leaving.joined(separator: ", "))")
                + (isDryRun ? "; dry run: nothing was changed" : ""))
    }

    /// Prefers a member's own credentials, which also work with older releases.
    private static func client(for flags: CommandFlags) throws(CommandError) -> any ScaleClient {
        let hasVariable = ProcessArguments.environment["ETCDCTL_ENDPOINTS"]?.isEmpty == false
        let isMember =
            !flags.sharedArguments.isEmpty
            || isLocalMemberUsable
        if EndpointFlags.ofEtcdctl.contains(where: { flags.isGiven($0.name) })
            || hasVariable && !isMember
        {
            return try AdministratorScaleClient(flags)
        }
        return try PeerCommandClient(flags)
    }

    /// Whether this machine has a member that ETCDCTL_ENDPOINTS names, and whose secrets this user can read.
    private static var isLocalMemberUsable: Bool {
        guard let member = LocalMember.inEnvironment ?? LocalMember.find(),
            case .success(let own) = Result(catching: { try member.load().configuration })
        else { return false }
        return !own.martletMembers.isEmpty
            && PeerCommandClient.endpointsInclude(own, comparesPorts: true)
            && [own.peerTLS.outgoingKeyFile, own.joinTokenFile].allSatisfy {
                $0.isEmpty || access(member.path($0), R_OK) == 0
            }
    }

    private static func remove(
        _ member: MemberRow, among members: [MemberRow], by client: any ScaleClient
    )
        throws(CommandError)
    {
        while true {
            let reason = client.remove(member, among: members)
            guard try client.members().contains(where: { $0.id == member.id }) else { return }
            try client.pause(
                because:
                    "the size is unchanged, because \(label(member)) could not be removed: \(reason)"
            )
        }
    }

    private static func label(_ member: MemberRow) -> String {
        member.name.isEmpty ? member.id.idText : RowText.line(member.name)
    }
}
