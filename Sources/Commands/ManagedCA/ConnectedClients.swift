// ConnectedClients.swift: who is connected to a cluster's members, and the question before any of them is cut off.
// Belongs here: merging the members' lists, and naming clients. Never here: which of them a command affects.

internal import Diagnostics
internal import Etcd
internal import Formatting
internal import Offline

struct ConnectedClients {
    /// Sorted by CA, name and host; a client that is connected to several members is listed once.
    let all: [SeenClient]
    /// The members whose clients are not all known.
    let silent: [String]

    private static let namedMax = 20

    init(_ client: CAClient) {
        let survey = client.survey(.with { $0.hasClients = true })
        let seen = survey.members.flatMap { $0.report?.seenClients?.clients ?? [] }
        // An application that has changed its certificate may have left the former one behind on another member.
        // Commands such as this one have the administrator's name, which a client of another CA may have too.
        let connected = Set(
            seen.filter { $0.isConnected && $0.name != CARecord.administrator }.map {
                [$0.name, $0.host]
            })
        let openKeys = Set(seen.filter(\.isConnected))
        all = Set(seen).filter { client in
            var open = client
            open.isConnected = true
            return client.isConnected
                || !connected.contains([client.name, client.host]) && !openKeys.contains(open)
        }.sorted {
            ($0.issuerName, $0.name, $0.host, $0.pin) < ($1.issuerName, $1.name, $1.host, $1.pin)
        }
        silent =
            survey.members.isEmpty
            ? ["any member"]
            : survey.members.filter { $0.report?.seenClients?.isPartial != false }.map(\.name)
    }

    /// Says which members' clients are missing; nil if none are.
    var gap: String? {
        silent.isEmpty ? nil : "The clients of \(silent.joined(separator: ", ")) cannot be listed."
    }

    /// Names the clients that a command would cut off, and asks unless there certainly are none.
    ///
    /// - Parameters:
    ///   - others: further consequences.
    ///   - remedy: what to do for those clients instead.
    func confirm(
        cuttingOff isAffected: (SeenClient) -> Bool, besides others: [String] = [], remedy: String,
        _ flags: CommandFlags
    ) throws(CommandError) {
        let affected = all.filter(isAffected)
        var lines = affected.prefix(Self.namedMax).map { client in
            "  \(client.name.isEmpty ? "a client without a name" : client.name) at \(client.host)"
                + (client.isConnected ? ", connected now" : ", connected within the last day")
        }
        if affected.count > lines.count {
            lines.append("  and \(affected.count - lines.count) more")
        }
        if !lines.isEmpty { lines = ["These clients will be refused:"] + lines + [remedy] }
        try ConfigClient.confirm(lines + others + [gap].compactMap { $0 }, flags)
    }
}
