// BootstrapClient+Secrets.swift: fetches the secrets that a record names but does not hold.
// Belongs here: asking the other members in turn. Never here: which secrets (CAKeeper.swift, ConfigKeeper.swift).

internal import Calls
internal import Etcd
internal import Host
internal import Member
internal import Offline
internal import Settings

extension BootstrapClient {
    /// Sends a request to one peer URL after another, and passes each response to `store`, until nothing is missing.
    func askOthers(
        among members: [WireMember], _ kind: PeerFrame, _ request: [UInt8],
        until isComplete: () throws(CommandError) -> Bool,
        store: ([UInt8]) throws(CommandError) -> Void
    ) throws(CommandError) {
        var urls = members.flatMap(\.peerURLs).compactMap(EndpointURL.init(valid:))[...]
        while try !isComplete(), let url = urls.popFirst() {
            if let response = sendRequest(url, kind, request) { try store(response) }
        }
    }
}
