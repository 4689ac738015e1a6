// ResponseDecoding.swift: decodes the bytes of a response into a history's `Response`.
// Belongs here: conversion from etcd's messages. Never here: requests (RequestEncoding.swift).

@testable import Calls
@testable import Etcd

extension Response {
    init(to request: Request, _ bytes: [UInt8]) throws(WireError) {
        switch request {
        case .put:
            let read = try ReceivedPutResponse(decoding: bytes)
            self.init(revision: read.revision, read.body)
        case .range:
            let read = try ReceivedRangeResponse(decoding: bytes)
            self.init(revision: read.revision, read.body)
        case .deleteRange:
            let read = try ReceivedDeleteRangeResponse(decoding: bytes)
            self.init(revision: read.revision, read.body)
        case .txn:
            let read = try ReceivedTxnResponse(decoding: bytes)
            self.init(
                revision: read.revision,
                .txn(succeeded: read.succeeded, answers: read.responses.compactMap(\.body)))
        case .compact:
            self.init(revision: try ReceivedHeaderResponse(decoding: bytes).revision, .compact)
        case .leaseGrant:
            let read = try ReceivedLeaseResponse(decoding: bytes)
            self.init(revision: read.revision, .leaseGrant(id: read.id, ttl: read.ttl))
        case .leaseRevoke:
            self.init(
                revision: try ReceivedHeaderResponse(decoding: bytes).revision, .leaseRevoke)
        case .leaseKeepAlive:
            let read = try ReceivedLeaseResponse(decoding: bytes)
            self.init(revision: read.revision, .leaseKeepAlive(ttl: read.ttl))
        case .leaseTimeToLive:
            let read = try ReceivedLeaseResponse(decoding: bytes)
            self.init(
                revision: read.revision,
                .leaseTimeToLive(ttl: read.ttl, granted: read.granted))
        }
    }
}

extension WireKeyValue {
    var plain: KeyValue {
        KeyValue(
            key: key.array, value: value.array, createRevision: createRevision,
            modRevision: modRevision,
            version: version, lease: lease)
    }
}

extension ReceivedPutResponse {
    fileprivate var body: ResponseBody { .put(previous: prevKV?.plain) }
}

extension ReceivedRangeResponse {
    fileprivate var body: ResponseBody {
        .range(RangeResult(kvs.map(\.plain), count: Int(count), more: more))
    }
}

extension ReceivedDeleteRangeResponse {
    fileprivate var body: ResponseBody {
        .deleteRange(deleted: Int(deleted), previous: prevKVs.map(\.plain))
    }
}

extension ReceivedResponseOp {
    fileprivate var body: ResponseBody? {
        switch self {
        case .none: nil
        case .txn(let read):
            .txn(succeeded: read.succeeded, answers: read.responses.compactMap(\.body))
        case .range(let read): read.body
        case .put(let read): read.body
        case .deleteRange(let read): read.body
        }
    }
}

extension ReceivedEvent {
    var plain: WatchEvent {
        let change: WatchEvent.Change =
            isDelete ? .delete(key: kv.key.array, modRevision: kv.modRevision) : .put(kv.plain)
        return WatchEvent(change, previous: prevKV?.plain)
    }
}

extension Refusal {
    /// Converts a status that guarantees that the call had no effect; nil if the outcome is unknown.
    init?(_ status: RPCStatus) {
        guard status.isDefinite else { return nil }
        self =
            switch EtcdError(rawValue: status.message) {
            case .compacted: .compacted
            case .futureRevision: .futureRevision
            case .leaseNotFound: .leaseNotFound
            case .leaseExists: .leaseExists
            case .keyNotFound: .keyNotFound
            default: .other(status.message)
            }
    }
}

extension RPCStatus {
    /// Whether the request was certainly not executed.
    var isDefinite: Bool {
        guard self != EtcdError.responseDropped.status else { return false }
        return switch code {
        case .invalidArgument, .notFound, .alreadyExists, .outOfRange, .failedPrecondition,
            .resourceExhausted, .unimplemented, .permissionDenied, .unauthenticated:
            true
        case .unavailable: message == SimulatedCall.refused
        case .ok, .cancelled, .unknown, .deadlineExceeded, .aborted, .internal, .dataLoss:
            false
        }
    }
}
