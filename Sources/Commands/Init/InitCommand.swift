// InitCommand.swift: `martlet init`: the certificates and settings of a new cluster.
// Belongs here: its flags, and the instructions that it prints. Never here: files (ClusterFolder.swift).

internal import Etcd
internal import Formatting
internal import Member
internal import Offline
internal import Settings

enum InitCommand {
    static let command = Command(
        words: ["init"],
        spec: CommandSpec(
            usage: "init --members=NAME=HOST,... --out DIR",
            purpose: "write certificates and settings for a cluster",
            summary: """
                Writes everything that a new cluster with mutual TLS needs: a CA, a folder for each member with its
                certificate and settings, and the folder "admin" with a certificate and variables for etcdctl. It
                needs no network. DIR holds the CA's key, so keep it on your own machine, and copy only each
                member's folder to that member.
                """,
            fileCount: 0,
            flags: [
                CommandFlag(
                    "members", default: "", isList: true,
                    help:
                        "NAME=HOST of each member. HOST:PORT uses PORT for clients and the next two for peers and "
                        + "metrics, and HOST:PORT:PORT:PORT sets all three. The defaults are 2379, 2380 and 2381."
                ),
                CommandFlag("out", default: "", help: "Directory to create."), hostsFlag, ttlFlag,
            ]),
        run: run)

    static let hostsFlag = CommandFlag(
        "san", default: "", isList: true,
        help: "More host names or addresses for members' certificates, such as a load balancer's.")
    static let ttlFlag = CommandFlag(
        "ttl", formerly: ["days"], default: "730d",
        help: "How long the certificates last, in whole days.")

    static func hosts(_ flags: CommandFlags) throws(CommandError) -> [String] {
        try MemberSeeds.words(of: flags.text("san")).map { (word) throws(CommandError) in
            try MemberPlan.host(word)
        }
    }

    static func days(_ flags: CommandFlags) throws(CommandError) -> Int {
        Int(try flags.integer("ttl", in: 1...36_500, of: (.seconds(86_400), "days")))
    }

    /// Refuses a member list that is too long, has reserved or duplicate names, or has conflicting addresses.
    static func check(_ members: [MemberPlan]) throws(CommandError) {
        guard members.count <= ClusterLimits.membersMax else {
            throw .usage("a cluster has at most \(ClusterLimits.membersMax) members")
        }
        // A member's certificate also works as a client certificate, so it must not name the user root.
        let reserved = [ClusterFolder.caName, ClusterFolder.administrator, "root"]
        if let member = members.first(where: { reserved.contains($0.name.lowercased()) }) {
            throw .usage("a member cannot be named \"\(member.name)\"")
        }
        if let local = members.first(where: \.isLoopback), !members.allSatisfy(\.isLoopback) {
            throw .usage("members on other hosts cannot reach \(local.name) at \(local.peer.host)")
        }
        try MemberPlan.check(together: members)
    }

    private static func run(_ flags: CommandFlags) throws(CommandError) {
        let members = try MemberSeeds.words(of: flags.text("members")).map {
            (word) throws(CommandError) in
            try MemberPlan(word)
        }
        guard let first = members.first, !flags.text("out").isEmpty else {
            throw .usage("usage: martlet init --members=n1=HOST,n2=HOST,n3=HOST --out DIR")
        }
        try check(members)
        let folder = ClusterFolder(flags.text("out"))
        try folder.create(members, hosts: try hosts(flags), days: try days(flags))
        for member in members where member.client.port == 2380 {
            Console.warn(
                "martlet: \(member.name) uses port 2380 for clients, and \(member.peer.port) for peers"
            )
        }
        if members.count < 3 {
            Console.warn(
                "martlet: a cluster of \(Units.count(members.count, "member")) tolerates no failure"
            )
        }
        let path = folder.path.shellWord
        let copies = members.map { "       \(copyCommand(folder, $0, files: "*"))" }.joined(
            separator: "\n")
        Console.printLine(
            """
            Wrote \(path). It holds the CA's key: keep it safe, and never copy \(path)/ca to a member.

            1. Copy each member's files to its host:
            \(copies)
            2. Enable and start the service on each host:
                   systemctl enable martlet && systemctl restart --no-block martlet
            3. Bootstrap the cluster on one of them, such as \(first.name):
                   martlet bootstrap

            Then, on this machine:
                   . \(path)/\(ClusterFolder.administrator)/env && martlet status
            """)
    }

    /// The scp command that copies a member's files to the directory that its service reads.
    static func copyCommand(_ folder: ClusterFolder, _ member: MemberPlan, files: String) -> String
    {
        let host = member.peer.host.contains(":") ? "'[\(member.peer.host)]'" : member.peer.host
        return "scp \(folder.path.shellWord)/\(member.name)/\(files) root@\(host):/etc/martlet/"
    }
}
