// ClusterUsage.swift: one reading for `martlet top`: the largest prefixes, and the clients of all members.
// Belongs here: querying every member, and aggregating. Never here: display (TopCommand.swift).

internal import Etcd
internal import Host
internal import Machine
internal import Member
internal import Offline

/// Polls the usage of a cluster, and remembers its members between polls.
struct ClusterUsage {
    /// The responses of one member.
    private struct Reading: Sendable {
        let url: EndpointURL
        var failure: String?
        var status = StatusResponse.empty
        var members: [WireMember] = []
        var clients: [[QueryValue]] = []
        var token: String?
    }

    static let prefixColumns = ["prefix", "keys", "bytes", "writes_per_second"]
    static let clientColumns = ["address", "user", "requests", "received", "sent", "milliseconds"]
    /// Members that take longer are left out if another has responded, so that they do not delay the display.
    private static let timeoutNanoseconds: UInt64 = 3_000_000_000

    private let endpoints: EndpointFlags
    private let timeout: Int
    private let isLocal: Bool
    private var token: String?
    private(set) var members: [WireMember] = []
    /// The IDs of the members whose clients are included.
    private(set) var responded: [UInt64] = []
    /// The status of the member with the newest revision.
    private(set) var status = StatusResponse.empty
    /// Rows with `prefixColumns` and `clientColumns`.
    private(set) var prefixes: [[QueryValue]] = []
    private(set) var clients: [[QueryValue]] = []
    private(set) var quotas = QuotaListing([])

    init(_ session: ShellSession) {
        endpoints = session.connection.endpoints
        timeout = session.timeout
        isLocal = session.isLocal
    }

    /// Polls the cluster, and keeps at most `lines` prefixes and `lines` clients.
    mutating func refresh(lines: Int) throws(CommandError) {
        let readings = queryAll()
        var usable: [Reading] = []
        for reading in readings where reading.failure == nil {
            let header = reading.status.header
            // Several URLs may lead to the same member, and a guessed URL may lead to another cluster.
            if usable.allSatisfy({ $0.status.header.memberID != header.memberID }),
                usable.first?.status.header.clusterID ?? header.clusterID == header.clusterID
            {
                usable.append(reading)
            }
        }
        token = usable.first?.token
        guard let newest = usable.max(by: { $0.status.header.revision < $1.status.header.revision })
        else {
            throw .refused(
                readings.prefix(endpoints.urls.count).compactMap(\.failure).joined(separator: "; "))
        }
        members = usable.first { !$0.members.isEmpty }?.members ?? members
        responded = usable.map(\.status.header.memberID)
        status = newest.status
        clients = Array(Self.sum(usable.flatMap(\.clients)).prefix(lines))
        // Without a leader, or on a learner, the local state is all that can be shown.
        let readsLocally = isLocal || newest.status.leader == 0 || newest.members.isEmpty
        prefixes = try ClusterClient(
            endpoints.only(newest.url), timeout: timeout, token: token, awaitsRecovery: false
        )
        .rows(
            "SELECT * FROM prefixes ORDER BY bytes DESC LIMIT \(lines)", isLocal: readsLocally
        )
        .filter { $0.count == Self.prefixColumns.count }
        quotas = QuotaListing(readsLocally ? [] : quotaUsage(usable.map(\.url), lines: lines))
    }

    /// Asks the first member that can respond; if none can, the other tables are still of use.
    private func quotaUsage(_ urls: [EndpointURL], lines: Int) -> [QuotaUsage] {
        let request = QuotaRequest.with { $0.accountsMax = Int64(lines) }
        for url in urls {
            do throws(CommandError) {
                let connection = ClusterClient(
                    endpoints.only(url), timeout: timeout, token: token, awaitsRecovery: false)
                return (try connection.call(.quota, request) as QuotaResponse).usage
            } catch {
                // This member may run an older release.
            }
        }
        return []
    }

    private func queryAll() -> [Reading] {
        let parallel = Parallel<Reading>()
        var urls: [EndpointURL] = []
        func start(_ more: [EndpointURL]) {
            for url in more where !urls.contains(url) && urls.count < 4 * ClusterLimits.membersMax {
                urls.append(url)
                parallel.start { [endpoints, timeout, token] in
                    Self.query(
                        url,
                        ClusterClient(
                            endpoints.only(url), timeout: timeout, token: token,
                            awaitsRecovery: false))
                }
            }
        }
        func clientURLs(_ members: [WireMember]) -> [EndpointURL] {
            members.flatMap(\.clientURLs).compactMap(EndpointURL.init(valid:))
        }
        start(endpoints.urls + endpoints.guessedURLs + clientURLs(members))
        let began = MonotonicClock.nanoseconds
        let follow = { (readings: [Reading?]) in
            start(clientURLs(readings.flatMap { $0?.members ?? [] }))
        }
        var results = parallel.wait(until: began + Self.timeoutNanoseconds, follow: follow)
        if results.allSatisfy({ $0 == nil }) {
            results = parallel.wait(until: began + UInt64(timeout) * 1_000_000, follow: follow)
        }
        return zip(urls, results).map {
            $1 ?? Reading(url: $0, failure: "no response from \($0) in time")
        }
    }

    private static func query(_ url: EndpointURL, _ connection: ClusterClient) -> Reading {
        var reading = Reading(url: url)
        do throws(CommandError) {
            reading.clients = try connection.rows("SELECT * FROM clients", isLocal: true)
                .filter { $0.count == clientColumns.count }
            reading.status = try connection.call(.status, StatusRequest.empty)
            reading.token = connection.token
        } catch {
            return Reading(url: url, failure: "\(error)")
        }
        do throws(CommandError) {
            reading.members =
                (try connection.call(.memberList, MemberListRequest.empty) as BootstrapResponse)
                .members
        } catch {
            // Learners refuse MemberList; the list comes from a voter.
        }
        return reading
    }

    /// Adds up the rows of each client, the busiest first; latencies are weighted by requests.
    private static func sum(_ rows: [[QueryValue]]) -> [[QueryValue]] {
        Dictionary(grouping: rows) { Array($0[..<2]) }.map { client, rows in
            func total(_ column: Int) -> Double { rows.reduce(0) { $0 + $1[column].number } }
            // Rates are rounded to tenths and may all be 0, so a minimum weight avoids dividing by zero.
            let weights = rows.map { max($0[2].number, 0.01) }
            let latency =
                zip(rows, weights).reduce(0) { $0 + $1.0[5].number * $1.1 } / weights.reduce(0, +)
            return client
                + [total(2), total(3), total(4), latency].map { .real(($0 * 100).rounded() / 100) }
        }.sorted { ($0[2].number, $1[0].plainText ?? "") > ($1[2].number, $0[0].plainText ?? "") }
    }
}
