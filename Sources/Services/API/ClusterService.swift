// ClusterService.swift: the handlers of the Cluster service.
// Belongs here: validating URLs, listing members. Never here: whether a change is allowed (Executor+Cluster.swift).
// Source: Rules.md K1, K2, K7; etcd's rpctypes/error.go, ErrGRPCMemberBadURLs.

internal import Calls
internal import Etcd
internal import Member
internal import Storage

final class ClusterService {
    private let context: ServiceContext
    private let replicaClient: ReplicaClient
    private let auth: LoopAuth
    private let pacer: ReadPacer

    init(
        context: ServiceContext, replicaClient: ReplicaClient, auth: LoopAuth,
        pacer: ReadPacer
    ) {
        self.context = context
        self.replicaClient = replicaClient
        self.auth = auth
        self.pacer = pacer
    }

    var handlers: [Method: MethodHandler] {
        [
            .memberList: MethodHandler(list), .memberAdd: MethodHandler(add),
            .memberUpdate: MethodHandler(update), .scale: MethodHandler(scale),
            .memberRemove: MethodHandler(by: replicaClient) { .memberRemove($0) },
            .memberPromote: MethodHandler(by: replicaClient) { .memberPromote($0) },
        ]
    }

    /// Lists the members from local state, after a read index if the request is linearizable (K1).
    private func list(
        _ call: any ServiceCall, _ request: MemberListRequest
    ) throws(CallFailure) {
        guard request.linearizable else { return try respondWithMembers(call) }
        try replicaClient.whenLinearizable(call) { [self] () throws(CallFailure) in
            try respondWithMembers(call)
        }
    }

    private func respondWithMembers(_ call: any ServiceCall) throws(CallFailure) {
        try pacer.respond(to: call) { [self] () throws(CallFailure) in
            let (rows, view) = try context.reading { (reader, view) throws(StorageError) in
                (try MemberTable(connection: reader.connection).all(), view)
            }
            try auth.check(.memberList, call, reading: view)
            var writer = ProtoWriter()
            writer.memberListResponse(
                context.header(revision: 0), members: rows.map(WireMember.init))
            return writer.take()
        }
    }

    private func add(
        _ call: any ServiceCall, _ request: MemberAddRequest, _ message: [UInt8]
    ) throws(CallFailure) {
        var request = request
        request.peerURLs = try Self.peerURLs(request.peerURLs)
        try replicaClient.submit(
            call, .memberAdd(request, nonce: context.environment.nonce), message.count)
    }

    private func update(
        _ call: any ServiceCall, _ request: MemberUpdateRequest, _ message: [UInt8]
    ) throws(CallFailure) {
        var request = request
        request.peerURLs = try Self.peerURLs(request.peerURLs)
        try replicaClient.submit(call, .memberUpdate(request), message.count)
    }

    /// Sets the desired cluster size, or only reads it if the count is negative.
    private func scale(
        _ call: any ServiceCall, _ request: DeclareMembersRequest, _ message: [UInt8]
    ) throws(CallFailure) {
        // The leader trusts this request as it trusts a member's own, so permissions must be current here.
        try replicaClient.whenLinearizable(call) { [self] () throws(CallFailure) in
            let view = try context.reading { (_, view) throws(StorageError) in view }
            try auth.check(.scale, call, reading: view)
            // A leader on an older release would close the forwarding connection, failing all requests in flight.
            guard context.limits.hasAutomaticMembership, !context.status.peers.hasMemberWithoutV2
            else {
                throw CallFailure(
                    RPCStatus(
                        .failedPrecondition, "a desired size needs --martlet-members on all members"
                    ))
            }
            guard request.count <= ClusterLimits.membersMax else { throw CallFailure(.notCapable) }
            // The other fields are reserved for the members themselves.
            try replicaClient.submit(
                call, .declareMembers(.with { $0.count = request.count }), message.count)
        }
    }

    /// Validates peer URLs, then sorts and deduplicates them, so that lists of the same URLs compare equal.
    ///
    /// Unlike etcd, this also validates an update's URLs; etcd would store URLs that cannot be dialed.
    private static func peerURLs(_ texts: [String]) throws(CallFailure) -> [String] {
        guard !texts.isEmpty else { throw CallFailure(.memberBadURLs) }
        do throws(ValueError) {
            var urls = Set<String>()
            for text in texts {
                // Reject commas: URLs are also passed as comma-separated lists, where this one would be read as two.
                guard !text.contains(",") else { throw ValueError(expected: "one URL") }
                urls.insert(try EndpointURL(trimming: text).description)
            }
            let sorted = urls.sorted { $0.utf8.lexicographicallyPrecedes($1.utf8) }
            guard ClusterLimits.allow(urls: sorted) else { throw ValueError(expected: "less") }
            return sorted
        } catch {
            throw CallFailure(.memberBadURLs)
        }
    }
}
