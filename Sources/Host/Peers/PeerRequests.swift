// PeerRequests.swift: the requests that a new member or a command sends to peer URLs.
// Belongs here: the requests and their authentication. Never here: connections (BootstrapClient.swift), retries.

internal import Calls
package import Etcd
package import Member
package import Settings
internal import Storage

package struct PeerRequests {
    package let client: BootstrapClient
    package let gate: JoinGate

    package init(client: BootstrapClient, gate: JoinGate) {
        self.client = client
        self.gate = gate
    }

    /// Asks the process at `target` for its identity and state; nil if there is no response.
    ///
    /// - Parameter failed: called with the URL and the reason if there is no response.
    package func probe(at target: MemberSeeds.Target, failed: ((String) -> Void)? = nil)
        -> ParticipantResponse?
    {
        let bytes = client.sendRequest(
            target.url, at: target.address, .participantRequest, [], failed: failed)
        return bytes.flatMap { ParticipantResponse(valid: $0) }
    }

    /// Sends a request that is authenticated against the participant's challenge; nil if there is no response.
    package func sendRequest(
        _ kind: PeerFrame, _ content: [UInt8], at target: MemberSeeds.Target,
        _ participant: ParticipantResponse, failed: ((String) -> Void)? = nil
    ) -> [UInt8]? {
        let request = gate.request(content, kind, to: participant.challenge)
        return client.sendRequest(
            target.url, at: target.address, kind, request.encoded(), failed: failed)
    }

    /// Sends an authenticated request that the cluster executes through the Raft log.
    package func propose(
        _ kind: PeerFrame, _ content: some WireMessage, at target: MemberSeeds.Target,
        _ participant: ParticipantResponse
    ) -> RequestOutcome {
        var reason = "the response of \(target) cannot be read"
        guard
            let bytes = sendRequest(
                kind, content.encoded(), at: target, participant, failed: { reason = $0 }),
            let response = ForwardedResponseFields(valid: bytes)?.response
        else { return .refused(reason) }
        return response.content
    }
}
