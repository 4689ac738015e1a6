// FormatCommand.swift: shows the cluster's format version, and raises or lowers it.
// Belongs here: requests, waiting and output. Never here: when a change is allowed (Member/Format).

internal import Calls
internal import Etcd
internal import Glibc
internal import Offline
internal import Storage
internal import Transport

/// `martlet format [VERSION]`.
enum FormatCommand {
    static let command = Command(
        words: ["format"],
        spec: CommandSpec(
            usage: "format [VERSION]",
            purpose: "show or change the storage format",
            summary: """
                Shows the storage format of a running cluster, or changes it without downtime. Format 2 stores
                large values compressed, and their updates as deltas. It is refused while a member is down, runs
                0.5.0 or earlier, or has --martlet-plain-values. Format 1 is needed for a downgrade to those
                releases: the command then waits until all values are plain again. If it is interrupted, the
                conversion continues. Flags default to etcdctl's environment variables, such as ETCDCTL_ENDPOINTS.
                """,
            fileCount: 0, takesMoreFiles: true, flags: EndpointFlags.all),
        run: run)

    /// How often to try raising the format while members seem unreachable, as an idle one may not have reported yet.
    private static let attemptsMax = 10
    /// The pause between polls, which are needed because the protocol does not push a conversion's progress.
    private static let pauseMicroseconds: UInt32 = 300_000
    private static let pollsPerReport = 30

    private static func run(_ flags: CommandFlags) throws(CommandError) {
        let wanted = try version(in: flags.files)
        let cluster = ClusterClient(try EndpointFlags(flags))
        guard var response = try requestFormat(wanted, cluster) else {
            let reason =
                "the leader or this endpoint runs Martlet 0.5.0 or earlier, or is not Martlet"
            guard wanted <= 1 else { throw .refused("\(reason): upgrade all members first") }
            return Console.printLine("format 1: \(reason)")
        }
        for _ in 1..<attemptsMax
        where wanted > response.target && response.refusing.isEmpty && !response.unreachable.isEmpty
        {
            usleep(pauseMicroseconds)
            response = try requestFormat(wanted, cluster) ?? response
        }
        guard wanted == 0 || response.target == wanted else {
            throw .refused(
                "the format stays \(response.target): \(obstacles(response).joined(separator: "; "))"
            )
        }
        var polls = 0
        while wanted > 0, response.current > response.target {
            if response.lacksSpace || response.isCorrupt { throw .refused(describe(response)) }
            if polls % pollsPerReport == 1 { Console.warn(describe(response)) }
            polls += 1
            usleep(pauseMicroseconds)
            guard let next = try requestFormat(0, cluster), next.target == wanted else {
                throw .refused("the format was changed again by somebody else")
            }
            response = next
        }
        guard wanted == 1 else { return Console.printLine(describe(response)) }
        Console.printLine("format 1")
        for member in response.unreachable {
            Console.warn(
                "\(RowText.line(member)) is not connected to the leader and may still have format 2: start it with "
                    + "this release, and let it catch up before you downgrade any member")
        }
    }

    /// Parses the VERSION operand; 0 if it is absent.
    private static func version(in words: [String]) throws(CommandError) -> UInt64 {
        guard let word = words.first else { return 0 }
        guard words.count == 1, let version = UInt8(word),
            (1...StoreFormat.newest.version).contains(version)
        else {
            throw .usage(
                "VERSION must be a number from 1 to \(StoreFormat.newest), not \"\(words.joined(separator: " "))\""
            )
        }
        return UInt64(version)
    }

    /// Sends the request to the first endpoint that implements it; nil if none does, or if the leader does not.
    private static func requestFormat(
        _ version: UInt64, _ cluster: ClusterClient
    ) throws(CommandError) -> FormatResponse? {
        let request = FormatRequest.with { $0.version = version }
        if let response: FormatResponse = try cluster.callIfImplemented(.format, request) {
            return response
        }
        // An older member may have been cut off from a format 2 cluster. Rule that out with a linearizable read.
        let probe = RangeRequest.with {
            $0.key = Bytes([0])
            $0.countOnly = true
        }
        let _: ReceivedHeaderResponse = try cluster.call(.range, probe)
        return nil
    }

    private static func obstacles(_ response: FormatResponse) -> [String] {
        response.refusing.map {
            "\(RowText.line($0)) runs an older release, or has --martlet-plain-values"
        }
            + response.unreachable.map {
                "\(RowText.line($0)) is not connected to the leader (start it, or remove it)"
            }
    }

    static func describe(_ response: FormatResponse) -> String {
        let progress = "the conversion is at revision \(response.convertingRevision)"
        guard response.current == response.target else {
            let text =
                "format \(response.current), changing to \(response.target): \(progress), and proceeds to the oldest"
            if response.isCorrupt {
                return text + ". The database is corrupt: see \"Corruption\" in Troubleshooting.md"
            }
            guard response.lacksSpace else { return text }
            return text
                + ". It is paused, because plain values need more space: compact, raise --quota-backend-bytes or "
                + "free disk space, or cancel it with \"martlet format \(response.current)\""
        }
        guard response.convertingRevision == 0 else {
            return
                "format \(response.current): existing values are being compressed, and \(progress)"
        }
        guard response.current < response.newest else { return "format \(response.current)" }
        let obstacles = obstacles(response)
        return "format \(response.current)\n"
            + (obstacles.isEmpty
                ? "all members support format \(response.newest): raise it with \"martlet format \(response.newest)\""
                : "format \(response.newest) is not available: \(obstacles.joined(separator: "; "))")
    }
}
