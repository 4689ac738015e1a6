// ClusterService.swift: the Cluster service: what is left once a request is decoded.
// Belongs here: URLs of a request, the list of members. Never here: whether a change is allowed
// (Executor+Cluster).
// Source: Rules.md K1, K2, K7; etcd's rpctypes/error.go, ErrGRPCMemberBadURLs.

internal import Etcd
internal import Member
internal import Storage

/// The members, as far as clients ask about them.
final class ClusterService {
    private let context: LoopContext
    private let replicaClient: ReplicaClient
    private let auth: LoopAuth
    private let pacer: ReadPacer

    init(_ context: LoopContext, _ replicaClient: ReplicaClient, _ auth: LoopAuth, _ pacer: ReadPacer) {
        (self.context, self.replicaClient, self.auth, self.pacer) = (context, replicaClient, auth, pacer)
    }

    var handlers: [Method: MethodHandler] {
        [
            .memberList: MethodHandler(list), .memberAdd: MethodHandler(add),
            .memberUpdate: MethodHandler(update),
            .memberRemove: MethodHandler(by: replicaClient) { .memberRemove($0) },
            .memberPromote: MethodHandler(by: replicaClient) { .memberPromote($0) },
        ]
    }

    /// Lists the members, as this member knows them unless the client wants a quorum to agree (K1).
    private func list(
        _ call: any ServiceCall, _ request: MemberListRequest
    ) throws(CallFailure) {
        guard request.linearizable else { return try respondWithMembers(call) }
        try replicaClient.whenLinearizable(call) { [self] () throws(CallFailure) in try respondWithMembers(call) }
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
        try replicaClient.submit(call, .memberAdd(request, nonce: context.environment.nonce), message.count)
    }

    private func update(
        _ call: any ServiceCall, _ request: MemberUpdateRequest, _ message: [UInt8]
    ) throws(CallFailure) {
        var request = request
        request.peerURLs = try Self.peerURLs(request.peerURLs)
        try replicaClient.submit(call, .memberUpdate(request), message.count)
    }

    /// The URLs of a member, checked, sorted and each once: they are compared as they are stored.
    ///
    /// etcd does not check those of an update; nobody can dial what it then stores.
    private static func peerURLs(_ texts: [String]) throws(CallFailure) -> [String] {
        guard !texts.isEmpty else { throw CallFailure(.memberBadURLs) }
        do throws(ValueError) {
            var urls = Set<String>()
            for text in texts {
                // A list that holds one would take a comma for the end of a URL.
                guard !text.contains(",") else { throw ValueError(expected: "one URL") }
                urls.insert(try EndpointURL(text).description)
            }
            let sorted = urls.sorted { $0.utf8.lexicographicallyPrecedes($1.utf8) }
            guard ClusterLimits.allow(urls: sorted) else { throw ValueError(expected: "less") }
            return sorted
        } catch {
            throw CallFailure(.memberBadURLs)
        }
    }
}
