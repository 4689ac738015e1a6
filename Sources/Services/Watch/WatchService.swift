// WatchService.swift: the handlers of the Watch service.
// Belongs here: authorization, closing streams. Never here: watches and their events (WatchHub.swift).
// Source: Rules.md W17, W20, W22. A lagging member may authorize a watch by stale permissions. A new watch is therefore
// "unconfirmed", and is checked again until a read index proves the member up to date (`WatchAdmissions`).

internal import Calls
internal import Etcd
internal import Member
internal import Storage

final class WatchService {
    private let context: ServiceContext
    private let replicaClient: ReplicaClient
    private let auth: LoopAuth
    private let admissions: WatchAdmissions
    /// The version of the permissions that the unconfirmed watches were last checked against.
    private var reviewedAuthMark: AuthMark?
    private let demands: SourceDemands
    /// The rules that all streams with a watch have passed.
    private var reviewedRules = SourceDemands.Rules()
    let hub: WatchHub

    init(
        context: ServiceContext, replicaClient: ReplicaClient, auth: LoopAuth,
        demands: SourceDemands, hub: WatchHub
    ) {
        self.demands = demands
        self.context = context
        self.replicaClient = replicaClient
        self.auth = auth
        self.hub = hub
        admissions = WatchAdmissions(context: context, replicaClient: replicaClient)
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
                // The router has checked this call by the present rules.
                reviewDemands()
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

    /// The authorization error for a watch; nil if the watch is allowed.
    ///
    /// The check and the watch both use `request.range`, so they cannot interpret the range differently (Rules.md W22).
    private func refusal(_ call: any ServiceCall, _ request: WatchCreateRequest) -> RPCStatus? {
        #if SIMULATION
            if ServerBug.watchOfUsersRefused.isPlanted, call.credentials.token != nil {
                return EtcdError.permissionDenied.status
            }
        #endif
        do throws(CallFailure) {
            try auth.authorize(call) { (access) throws(EtcdError) in
                try access.checkRead(request.range.bounds)
            }
            return nil
        } catch {
            return error.status
        }
    }

    /// Ends the streams that have lost permission, and returns the hub for delivering events.
    func reviewedHub() -> WatchHub {
        if demands.mayApply, !hub.streams.isEmpty { reviewDemands() }
        if admissions.hasUnconfirmed {
            review()
            confirm()
        }
        return hub
    }

    /// Ends the streams that a standby's source would refuse, if its demands have changed.
    private func reviewDemands() {
        do throws(CallFailure) {
            let rules = try demands.rules()
            guard exchange(&reviewedRules, with: rules) != rules else { return }
            for stream in hub.streams {
                guard let refusal = rules.refusal(of: stream.call.credentials) else { continue }
                replicaClient.end(stream.call, refusal.status)
            }
        } catch {
            for stream in hub.streams { replicaClient.end(stream.call, error.status) }
        }
    }

    private func confirm() {
        admissions.confirm { [weak self] in self?.review() }
    }

    /// Checks the unconfirmed watches again if permissions have changed.
    ///
    /// A denied watch fails its whole stream, with a code that makes clients reconnect. Each watch is then authorized
    /// again with the client's current token and permissions.
    private func review() {
        let mark = context.status.published.authMark
        guard reviewedAuthMark != mark else { return }
        reviewedAuthMark = mark
        for stream in hub.streams {
            let watchers = stream.watchers.filter { !admissions.isConfirmed($0.admission) }
            guard !watchers.isEmpty else { continue }
            do throws(CallFailure) {
                try auth.authorize(stream.call) { (access) throws(EtcdError) in
                    for watcher in watchers { try access.checkRead(watcher.range.bounds) }
                }
            } catch {
                replicaClient.end(stream.call, Self.stalePermissions)
            }
        }
    }

    private static let stalePermissions = RPCStatus(
        .unavailable, "the watch was authorized by permissions that have changed: create it again")

    /// Finishes a half-closed stream whose last watch was canceled; all other streams stay open (Rules.md W17).
    ///
    /// etcd leaves such a stream open. But the Java client jetcd uses one stream per watch, and only half-closes it
    /// when done, so unused streams would fill the connection. The stream ends with an error, which jetcd ignores at
    /// that point; `ok` would make jetcd notify its listener a second time.
    ///
    /// The stream of a refused watch stays open. After a permission error, jetcd retries on a new stream but still
    /// listens to the old one. Ending the old stream with `unavailable` would cause a second retry, and most other
    /// errors would stop the retries.
    func finishIfAbandoned(_ stream: WatchStream) {
        guard stream.isHalfClosed, stream.hasLostLastWatch, stream.transfer?.hasBegun != true,
            stream.call.isOpen
        else { return }
        replicaClient.end(stream.call, EtcdError.watchCanceled.status)
    }
}
