// V2Endpoints+Cluster.swift: members, machines and statistics over API v2.
// Belongs here: their JSON, and translating requests to API v3. Never here: membership rules (Member/Cluster).
// Source: the responses of etcd 3.5.

internal import Calls
internal import Etcd
internal import Formatting
internal import Machine
internal import Member
internal import Raft
internal import Services
internal import Storage
internal import Transport

extension V2Endpoints {
    // MARK: /v2/members

    /// - Parameter name: the path after /v2/members/: a member ID, "leader", or empty.
    func serveMembers(_ exchange: V2Exchange, _ client: V2Client, name: String) {
        guard exchange.isAllowed("GET", "POST", "DELETE", "PUT") else { return }
        switch exchange.request.method {
        case "GET": listMembers(exchange, name: name)
        case "POST":
            guard let request = memberRequest(exchange) else { return }
            exchange.call = router.callV3(.memberAdd, request, by: client) {
                (result: Result<MemberAddResponse, RPCStatus>) in
                switch result {
                case .success(let response):
                    exchange.respond(201, json: Self.json(response.added), [exchange.clusterHeader])
                case .failure(let status): Self.refuse(exchange, status, name: "")
                }
            }
        default:
            guard !name.isEmpty else { return exchange.respond(405, text: "Method Not Allowed") }
            guard let id = UInt64(name, radix: 16) else {
                return exchange.respond(404, message: "No such member: \(name)")
            }
            guard exchange.request.method == "PUT" else {
                return changeMember(
                    exchange, name: id.idText, .memberRemove,
                    MemberRemoveRequest.with { $0.id = id }, client)
            }
            guard let request = memberRequest(exchange) else { return }
            let update = MemberUpdateRequest.with {
                $0.id = id
                $0.peerURLs = request.peerURLs
            }
            changeMember(exchange, name: id.idText, .memberUpdate, update, client)
        }
    }

    /// Removes or updates a member; a successful response has no body.
    private func changeMember(
        _ exchange: V2Exchange, name: String, _ method: Method, _ request: some WireMessage,
        _ client: V2Client
    ) {
        exchange.call = router.callV3(method, request, by: client) {
            [self] (result: Result<ReceivedHeaderResponse, RPCStatus>) in
            switch result {
            case .success: exchange.respond(204, [], [exchange.clusterHeader])
            case .failure(EtcdError.memberNotFound.status) where isRemoved(name):
                exchange.respond(410, message: "Member permanently removed: \(name)")
            case .failure(let status): Self.refuse(exchange, status, name: name)
            }
        }
    }

    private static func refuse(_ exchange: V2Exchange, _ status: RPCStatus, name: String) {
        switch status {
        case EtcdError.memberNotFound.status:
            exchange.respond(404, message: "No such member: \(name)")
        case EtcdError.peerURLExists.status, EtcdError.memberExists.status:
            exchange.respond(409, message: status.message)
        case EtcdError.memberBadURLs.status: exchange.respond(400, message: status.message)
        default: exchange.respond(500, message: status.message)
        }
    }

    /// Parses the peer URLs in the body; on failure, responds with an error and returns nil.
    private func memberRequest(_ exchange: V2Exchange) -> MemberAddRequest? {
        let type = exchange.request.header("content-type") ?? ""
        guard type.prefix(while: { $0 != ";" }).lowercased() == "application/json" else {
            exchange.respond(415, message: "Bad Content-Type \(type), accept application/json")
            return nil
        }
        guard let route = GatewayRoutes.route("/v3/cluster/member/add") else {
            preconditionFailure("the gateway adds no members")
        }
        do {
            let message = try MessageFromJSON.single(exchange.request.body, route.request)
            return try MemberAddRequest(decoding: message)
        } catch {
            exchange.respond(400, message: "\(error)")
            return nil
        }
    }

    private func listMembers(_ exchange: V2Exchange, name: String) {
        guard let members = members(exchange) else { return }
        let leader = router.context.status.raft.leader?.rawValue ?? 0
        switch name {
        case "":
            let list = members.map(Self.json).joined(separator: ",")
            exchange.respond(200, json: "{\"members\":[\(list)]}", [exchange.clusterHeader])
        case "leader" where leader == 0: exchange.respond(503, message: "During election")
        case "leader":
            let found = members.first { $0.id == leader } ?? .with { $0.id = leader }
            exchange.respond(200, json: Self.json(found), [exchange.clusterHeader])
        default: exchange.respond(404, message: "Not found")
        }
    }

    /// Returns the members sorted by ID, as in etcd; on failure, responds with an error and returns nil.
    private func members(_ exchange: V2Exchange) -> [WireMember]? {
        do throws(CallFailure) {
            let rows = try router.context.reading { (reader, _) throws(StorageError) in
                try MemberTable(connection: reader.connection).all()
            }
            return rows.map(WireMember.init).sorted { $0.id < $1.id }
        } catch {
            exchange.respond(500, message: error.status.message)
            return nil
        }
    }

    private func isRemoved(_ name: String) -> Bool {
        // A new member has no tables until it applies its first entry.
        guard router.context.status.published.totalBytes > 0 else { return false }
        do throws(CallFailure) {
            return try router.context.reading { (reader, _) throws(StorageError) in
                try RemovedMemberTable(connection: reader.connection).all().contains {
                    $0.idText == name
                }
            }
        } catch {
            return false
        }
    }

    private static func json(_ member: WireMember) -> String {
        JSON([
            ("id", JSON(member.id.idText)), ("name", JSON(member.name)),
            ("peerURLs", JSON(strings: member.peerURLs)),
            ("clientURLs", JSON(strings: member.clientURLs)),
        ]).text
    }

    // MARK: /v2/machines

    /// Responds with the client URLs of all members.
    func serveMachines(_ exchange: V2Exchange) {
        guard exchange.isAllowed("GET", "HEAD"), let members = members(exchange) else { return }
        let urls = members.flatMap(\.clientURLs).sorted().joined(separator: ", ")
        exchange.respond(200, Array(urls.utf8), type: "text/plain; charset=utf-8")
    }

    // MARK: /v2/stats

    /// Responds with this member's request counts.
    func serveStoreStatistics(_ exchange: V2Exchange) {
        guard exchange.isAllowed("GET") else { return }
        do throws(CallFailure) {
            let expired = try router.expiredKeyCountV2()
            exchange.respond(200, Array(statistics.json(expired: expired).utf8))
        } catch {
            exchange.respond(500, message: error.status.message)
        }
    }

    /// Responds with this member's Raft state.
    func serveOwnStatistics(_ exchange: V2Exchange) {
        guard exchange.isAllowed("GET"), let members = members(exchange) else { return }
        let id = router.context.identity.member
        let leader = router.context.status.raft.leader
        let name = members.first { $0.id == id.rawValue }?.name ?? ""
        let now = WallClock.nanosecondsSince1970
        let since = statistics.leaderSince(leader)
        let text = """
            {"name":\(JSONText.quoted(name)),"id":"\(id.idText)",\
            "state":"\(leader == id ? "StateLeader" : "StateFollower")",\
            "startTime":"\(UTCTime(nanoseconds: statistics.started))",\
            "leaderInfo":{"leader":"\(leader?.idText ?? "")",\
            "uptime":"\(Self.goDurationText(nanoseconds: now - since))",\
            "startTime":"\(UTCTime(nanoseconds: since))"},\
            "recvAppendRequestCnt":\(leader == id ? 0 : router.context.status.published.applied.rawValue),\
            "sendAppendRequestCnt":\(leader == id ? router.context.status.published.applied.rawValue : 0)}
            """
        exchange.respond(200, Array(text.utf8))
    }

    /// Responds with the leader's round-trip times to its followers.
    func serveLeaderStatistics(_ exchange: V2Exchange) {
        guard exchange.isAllowed("GET") else { return }
        let id = router.context.identity.member
        guard router.context.status.raft.leader == id else {
            return exchange.respond(403, message: "not current leader")
        }
        let followers = peers.all.map { member, counts in
            let (latency, count) = counts.roundTrips.json
            return "\"\(member.idText)\":{\"latency\":\(latency),"
                + "\"counts\":{\"fail\":\(counts.sentFailures.value),\"success\":\(count)}}"
        }
        let text =
            "{\"leader\":\"\(id.idText)\",\"followers\":{\(followers.joined(separator: ","))}}"
        exchange.respond(200, Array(text.utf8))
    }

    /// Formats a duration as Go does, such as 1h2m3.5s.
    private static func goDurationText(nanoseconds: Int64) -> String {
        let seconds = max(0, nanoseconds) / 1_000_000_000
        let fraction = Double(max(0, nanoseconds) % 1_000_000_000) / 1e9
        let hours = seconds / 3600
        let minutes = seconds / 60 % 60
        let start = hours > 0 ? "\(hours)h\(minutes)m" : minutes > 0 ? "\(minutes)m" : ""
        let rest = Double(seconds % 60) + fraction
        return start + (rest == rest.rounded() ? "\(Int(rest))s" : "\(rest)s")
    }
}
