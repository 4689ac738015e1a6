// HistoryService.swift: the RPCs for key history and the backup archive, used by `martlet history`, `undo`, `backup`.
// Belongs here: permissions. Never here: reading the history (Member/Range/ChangeScan.swift).

internal import Etcd
internal import Member
internal import Storage

/// Serves the change history of a key range to callers with read permission on that range.
final class HistoryService {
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
            .changes: MethodHandler(changes),
            .archive: MethodHandler(by: replicaClient) { (request: ArchiveRequest) in
                var allowed = ArchiveRequest(request.action.isInternal ? .read : request.action)
                allowed.second = request.second
                return .control(.archive(allowed))
            },
        ]
    }

    private func changes(_ call: any ServiceCall, _ request: ChangesRequest) throws(CallFailure) {
        let range = RangeRequest.with {
            $0.key = request.key
            $0.rangeEnd = request.rangeEnd
        }
        guard !request.key.isEmpty else { throw CallFailure(.emptyKey) }
        try replicaClient.whenLinearizable(call) { [self] () throws(CallFailure) in
            try pacer.respond(to: call) { [self] () throws(CallFailure) in
                try auth.authorize(call) { (access) throws(EtcdError) in try access.check(range) }
                var (response, view) = try context.reading { (reader, view) throws(StorageError) in
                    (try ChangesResponse(request, reader: reader), view)
                }
                try auth.authorize(call, reading: view) { (access) throws(EtcdError) in
                    try access.check(range)
                }
                let localLocation = context.status.settings.archiveLocation
                if !localLocation.isEmpty { response.archive = localLocation }
                if !mayLearnArchiveLocation(call) { response.archive = "" }
                response.clock = context.environment.wallClockNanoseconds / 1_000_000_000
                return response.encoded()
            }
        }
    }

    /// Whether the caller may learn the archive's location.
    ///
    /// That requires the same permission as Snapshot, because the archive reveals the same data.
    private func mayLearnArchiveLocation(_ call: any ServiceCall) -> Bool {
        do throws(CallFailure) {
            try auth.check(.snapshot, call)
            return true
        } catch {
            return false
        }
    }
}
