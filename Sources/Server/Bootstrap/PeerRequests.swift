// PeerRequests.swift: the requests that a new member or a command sends to peer URLs.
// Belongs here: the requests and their authentication. Never here: connections (BootstrapClient.swift), when they are
// sent.

internal import Calls
internal import Etcd
internal import Member
internal import Settings
internal import Storage

/// Sends authenticated requests to members.
struct PeerRequests {
    let client: BootstrapClient
    let gate: JoinGate

    /// Who is there; nil if nobody answers.
    ///
    /// - Parameter failed: told why, with the URL.
    func seat(at place: MemberSeeds.Place, failed: (String) -> Void) -> ParticipantResponse? {
        let bytes = client.ask(place.url, at: place.address, .seatQuestion, [], failed: failed)
        return bytes.flatMap { ParticipantResponse(valid: $0) }
    }

    /// Asks what not everybody may; nil if there is no answer.
    func ask(
        _ kind: PeerFrame, _ content: [UInt8], at place: MemberSeeds.Place,
        _ seat: ParticipantResponse, failed: (String) -> Void = { _ in }
    ) -> [UInt8]? {
        let question = gate.question(content, kind, to: seat.challenge)
        return client.ask(place.url, at: place.address, kind, question.encoded(), failed: failed)
    }

    /// Asks for something that goes through the log.
    func change(
        _ kind: PeerFrame, _ content: some WireMessage, at place: MemberSeeds.Place,
        _ seat: ParticipantResponse
    ) -> RequestOutcome {
        var reason = "the response of \(place) cannot be read"
        guard let bytes = ask(kind, content.encoded(), at: place, seat, failed: { reason = $0 }),
            let answer = ForwardedAnswerFields(valid: bytes)?.answer
        else { return .refused(reason) }
        return answer.content
    }
}
