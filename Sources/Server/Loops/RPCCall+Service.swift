// RPCCall+Service.swift: gRPC calls as the services see them.
// Belongs here: what of the transport stands for what. Never here: running them (CallRunner.swift).

internal import Calls
internal import Member
internal import Services
internal import Transport

/// What a call is doing, as its carrier keeps it, which does not know the services.
private final class CallWorkBox {
    let work: CallWork

    init(_ work: CallWork) { self.work = work }
}

extension RPCCall: ServiceCall {
    var load: ConnectionLoad? { peer.load }

    var expires: Tick? { deadline.map { Tick(milliseconds: $0 / 1_000_000) } }

    var credentials: Credentials {
        Credentials(
            token: metadata.token ?? metadata.authorization,
            commonName: peer.certificateCommonName)
    }

    var work: CallWork {
        get {
            // Nobody else sets it, and a cast that is checked costs a keep-alive a twentieth.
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
