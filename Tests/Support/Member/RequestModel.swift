// RequestModel.swift: what requests do to keys, leases and revisions, the slow and obvious way.
// Belongs here: the model, and short names for requests. Never here: a member (ReplicaRig.swift).

@testable import Etcd
@testable import Member

/// A live key of the model.
struct ModelKey: Equatable {
    var value: String
    var created: Int64
    var modified: Int64
    var version: Int64
    var lease: Int64
}

/// The slow and obvious store: what requests do to keys, leases and revisions.
struct ModelStore: Equatable {
    var keys: [String: ModelKey] = [:]
    var leases: [Int64: Int64] = [:]
    var revision: Int64 = 1
    var compacted: Int64 = -1

    /// Executes a request that is known to be acceptable.
    mutating func apply(_ body: ReplicaRequest.Body) {
        let next = revision + 1
        var changed = false
        switch body {
        case .put(let request): changed = put(request, at: next)
        case .deleteRange(let request): changed = delete(request)
        case .txn(let request):
            for operation in request.success {
                switch operation {
                case .put(let inner): changed = put(inner, at: next) || changed
                case .deleteRange(let inner): changed = delete(inner) || changed
                default: preconditionFailure("the model knows no \(operation)")
                }
            }
        case .leaseGrant(let request): leases[request.id] = request.ttl
        case .leaseRevoke(let request):
            leases[request.id] = nil
            let attached = keys.filter { $0.value.lease == request.id }.map(\.key)
            for key in attached { keys[key] = nil }
            changed = !attached.isEmpty
        case .compact(let request): compacted = request.revision
        default: preconditionFailure("the model knows no \(body)")
        }
        if changed { revision = next }
    }

    private mutating func put(_ request: PutRequest, at next: Int64) -> Bool {
        let name = String(decoding: request.key.array, as: UTF8.self)
        let former = keys[name]
        keys[name] = ModelKey(
            value: String(decoding: request.value.array, as: UTF8.self),
            created: former?.created ?? next, modified: next, version: (former?.version ?? 0) + 1,
            lease: request.lease)
        return true
    }

    private mutating func delete(_ request: DeleteRangeRequest) -> Bool {
        let doomed = keys.keys.filter { request.bounds.contains(Bytes($0)) }
        for key in doomed { keys[key] = nil }
        return !doomed.isEmpty
    }
}

extension ReplicaRequest.Body {
    static func put(_ key: String, _ value: String, lease: Int64 = 0) -> ReplicaRequest.Body {
        .put(PutRequest(key: Bytes(key), value: Bytes(value), lease: lease))
    }

    static func delete(_ key: String, end: String = "") -> ReplicaRequest.Body {
        .deleteRange(DeleteRangeRequest(key: Bytes(key), rangeEnd: Bytes(end)))
    }
}
