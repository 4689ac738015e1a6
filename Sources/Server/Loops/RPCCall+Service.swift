// RPCCall+Service.swift: adapts Transport's gRPC calls to the call interface that the services use.
// Belongs here: the conformances. Never here: running calls (CallRunner.swift).

internal import Calls
internal import Etcd
internal import Member
internal import Services
internal import Transport

/// Boxes a `CallWork` for the untyped `context` of a call, since Transport cannot import the services.
private final class CallWorkBox {
    let work: CallWork

    init(_ work: CallWork) { self.work = work }
}

extension RPCCall: ServiceCall {
    var load: ConnectionLoad? { peer.load }

    var expires: Tick? { deadline.map { Tick(milliseconds: $0 / 1_000_000) } }

    var credentials: Credentials {
        Credentials(
            of: peer, token: metadata.token ?? metadata.authorization,
            commonName: peer.certificateCommonName)
    }

    var work: CallWork {
        get {
            // Only the setter below assigns `context`, and a checked cast would add 5% to the cost of a keepalive.
            context.map { unsafeDowncast($0, to: CallWorkBox.self).work } ?? .none
        }
        set {
            context = newValue.isNone ? nil : CallWorkBox(newValue)
        }
    }
}

extension RPCCall: ClientCall {
    var remoteAddress: String { peer.address }
    var certificateCommonName: String? { peer.certificateCommonName }
}
