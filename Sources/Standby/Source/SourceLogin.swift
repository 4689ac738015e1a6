// SourceLogin.swift: how a standby logs in to its source, on any connection.
// Belongs here: the request, and the errors that call for it. Never here: sending it (SourceClient, SourceLink).

internal import Calls
internal import Etcd
internal import Settings

extension StandbySettings {
    /// The encoded request; nil without `--martlet-standby-user`.
    var loginRequest: [UInt8]? {
        guard !user.isEmpty else { return nil }
        return AuthenticateRequest.with {
            $0.name = user
            $0.password = password
        }.encoded()
    }
}

extension RPCStatus {
    /// Whether the token has expired or is missing, or the source's users have changed.
    var asksForLogin: Bool { isAny(of: .invalidAuthToken, .authRevisionOld, .userNameEmpty) }
}
