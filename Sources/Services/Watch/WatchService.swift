// WatchService.swift: the Watch service: what is left once a request is decoded.
// Belongs here: who may watch, when a stream ends. Never here: watches and their events (WatchHub.swift).
// Source: Rules.md W17, W20, W22.

internal import Calls
internal import Etcd
internal import Member
internal import Storage

/// The requests of watch streams.
final class WatchService {
    private let context: LoopContext
    private let replicaClient: ReplicaClient
    private let auth: LoopAuth
    private let admissions: WatchAdmissions
    /// The permissions that the unconfirmed watches were last checked against.
    private var reviewed: AuthMark?
    let hub: WatchHub

    init(_ context: LoopContext, _ replicaClient: ReplicaClient, _ auth: LoopAuth, _ hub: WatchHub) {
        (self.context, self.replicaClient, self.auth, self.hub) = (context, replicaClient, auth, hub)
        admissions = WatchAdmissions(context, replicaClient)
    }

    var handlers: [Method: MethodHandler] { [.watch: MethodHandler(watch)] }

    private func watch(_ call: any ServiceCall, _ request: WatchRequest) throws(CallFailure) {
        guard case .watch(let stream) = call.work else {
            preconditionFailure("a watch call without its stream")
        }
        do throws(StorageError) {
            switch request {
            case .none: break
            case .create(let create):
                let refusal = refusal(call, create)
                let admission = refusal == nil ? admissions.admit() : 0
                try hub.create(create, on: stream, refusal: refusal, admission: admission)
                confirm()
            case .cancel(let cancel): try hub.cancel(cancel.watchID, on: stream)
            case .progress: try hub.progress(on: stream)
            }
        } catch {
            context.store.report(error)
            hub.close(stream)
            throw CallFailure(error)
        }
    }

    /// Why a caller may not have a watch; nil if it may.
    ///
    /// What is watched is what is checked: both read the range of the request in the same way (W22).
    private func refusal(_ call: any ServiceCall, _ request: WatchCreateRequest) -> RPCStatus? {
        #if SIMULATION
            if ServerBug.watchOfUsersRefused.isPlanted, call.credentials.token != nil {
                return EtcdError.permissionDenied.status
            }
        #endif
        do throws(CallFailure) {
            try auth.authorize(call) { (access) throws(EtcdError) in
                try access.read(request.range.bounds)
            }
            return nil
        } catch {
            return error.status
        }
    }

    /// The hub, after every watch that must not see newly published events has ended.
    func reviewedHub() -> WatchHub {
        if admissions.hasUnconfirmed {
            review()
            confirm()
        }
        return hub
    }

    private func confirm() {
        admissions.confirm { [weak self] in self?.review() }
    }

    /// Checks the unconfirmed watches again if permissions have changed.
    ///
    /// The whole stream ends, with a code after which clients reconnect: each watch is then refused, or resumes, by
    /// the permissions and the token that the client has by then.
    private func review() {
        let mark = context.status.authMark
        guard reviewed != mark else { return }
        reviewed = mark
        for stream in hub.streams {
            let watchers = stream.watchers.filter { !admissions.isConfirmed($0.admission) }
            guard !watchers.isEmpty else { continue }
            do throws(CallFailure) {
                try auth.authorize(stream.call) { (access) throws(EtcdError) in
                    for watcher in watchers { try access.read(watcher.range.bounds) }
                }
            } catch {
                replicaClient.end(stream.call, Self.stalePermissions)
            }
        }
    }

    private static let stalePermissions = RPCStatus(
        .unavailable, "the watch was authorized by permissions that have changed: create it again")

    /// Ends a half-closed stream whose last watch was canceled; all others go on (W17).
    ///
    /// etcd leaves it open. But jetcd has a stream for each watch, closes it so and never resets it: those would fill
    /// the connection. The status is an error, which jetcd ignores by then; after `ok` it would tell its listener of
    /// the end a second time.
    ///
    /// Streams of refused watches stay. Without a permission jetcd tries again on a new stream, and still heeds the
    /// old one: after `unavailable` it would try twice, after most other errors no more.
    func finishIfAbandoned(_ stream: WatchStream) {
        guard stream.isHalfClosed, stream.isAbandoned, stream.transfer?.hasBegun != true,
            stream.call.isOpen
        else { return }
        replicaClient.end(stream.call, EtcdError.watchCanceled.status)
    }
}
