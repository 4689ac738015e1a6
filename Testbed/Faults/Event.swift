// Event.swift: the client actions that can trigger faults.
// Belongs here: recognizing them. Never here: counting them (Injector.swift).

import Etcd

enum Event: String, CaseIterable {
    /// Any request is sent.
    case request
    /// A put, a delete, or a transaction that contains either is sent.
    case write
    /// A write is sent whose result depends on the key, such as a compare-and-swap; locks do not count.
    case conditional
    /// A watch is created.
    case watch
    /// A watch delivers events.
    case event
    /// A lease is granted.
    case lease
    /// A lease is renewed.
    case keepalive
    /// A client requests a lock or campaigns in an election.
    case campaign
    /// A lock key is created, or the lock or election service grants a request.
    case lock
    /// A login succeeds.
    case login

    static func all(in observation: Observation) -> [Event] {
        switch observation {
        case .ended: []
        case .request(let call, _):
            [.request] + (call.txn?.writes == true ? [.write] : [])
                + (call.lock != nil ? [.campaign] : call.isConditional ? [.conditional] : [])
        case .response(let call, let message): of(response: message, to: call).map { [$0] } ?? []
        }
    }

    private static func of(response: [UInt8], to call: Call) -> Event? {
        switch call.method {
        case .watch:
            guard let response = ReceivedWatchResponse(valid: response), !response.canceled else {
                return nil
            }
            return response.created ? .watch : response.events.isEmpty ? nil : .event
        case .leaseGrant: return .lease
        case .leaseKeepAlive:
            return ReceivedLeaseResponse(valid: response)?.ttl ?? 0 > 0 ? .keepalive : nil
        case .lock, .campaign: return .lock
        case .txn:
            return call.lock != nil && ReceivedTxnResponse(valid: response)?.succeeded == true
                ? .lock : nil
        case .authenticate: return .login
        default: return nil
        }
    }
}
