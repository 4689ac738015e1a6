// ScaleCommand.swift: `martlet scale`: sets the desired cluster size, and removes dead members first.
// Belongs here: its flags, detecting dead members, and output. Never here: predicting the result (ScalePlan.swift).

internal import Etcd
internal import Formatting
internal import Member
internal import Offline
internal import Storage

enum ScaleCommand {
    static let command = Command(
        words: ["scale"],
        spec: CommandSpec(
            usage: "scale N", purpose: "set the desired cluster size",
            summary: """
                Sets the desired cluster size; 0 clears it. Surplus members leave one at a time: first those that are
                down, then the last by name. New members may join up to that size. Not needed on Kubernetes: see
                "martlet leave".
                """,
            fileCount: 1,
            flags: [
                CommandFlag("dry-run", default: "false", "Only show which members would leave."),
                MembersCommand.wait("1m"),
            ], shared: MembersCommand.shared),
        run: run)

    private static func run(_ flags: CommandFlags) throws(CommandError) {
        guard let count = Int(flags.files[0]), (0...ClusterLimits.membersMax).contains(count) else {
            throw .usage("N must be a number of members, at most \(ClusterLimits.membersMax)")
        }
        let isDryRun = try flags.boolean("dry-run")
        let client = try PeerCommandClient(flags)
        let members = try client.members()
        let plan = ScalePlan(
            members: members, down: client.unavailableMembers(among: members), count: count)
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

    private static func remove(
        _ member: MemberRow, among members: [MemberRow], by client: PeerCommandClient
    )
        throws(CommandError)
    {
        let request = DeclareMembersRequest.with { ($0.count, $0.removedID) = (-1, member.id) }
        // With authentication on, only the leader accepts this request, so try every remaining member.
        let urls = members.filter { $0.id != member.id }.flatMap(\.peerURLs).compactMap(
            EndpointURL.init(valid:))
        while true {
            let outcome = client.propose(.declareRequest, request, at: urls)
            guard try client.members().contains(where: { $0.id == member.id }) else { return }
            let reason =
                outcome.refusal ?? "a member runs an older release; use \"etcdctl member remove\""
            try client.pause(
                .wait(
                    "the size is unchanged, because \(label(member)) could not be removed: \(reason)"
                ))
        }
    }

    private static func label(_ member: MemberRow) -> String {
        member.name.isEmpty ? member.id.idText : RowText.line(member.name)
    }
}
