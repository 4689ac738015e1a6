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
    func seat(at place: MemberSeeds.Place) -> ParticipantResponse? {
        let bytes = client.ask(place.url, at: place.address, .seatQuestion, [])
        return bytes.flatMap { ParticipantResponse(valid: $0) }
    }

    /// Asks what not everybody may; nil if there is no answer.
    func ask(
        _ kind: PeerFrame, _ content: [UInt8], at place: MemberSeeds.Place,
        _ seat: ParticipantResponse
    ) -> [UInt8]? {
        let question = gate.question(content, kind, to: seat.challenge)
        return client.ask(place.url, at: place.address, kind, question.encoded())
    }

    /// Asks for something that goes through the log.
    func change(
        _ kind: PeerFrame, _ content: some WireMessage, at place: MemberSeeds.Place,
        _ seat: ParticipantResponse
    ) -> RequestOutcome {
        guard let bytes = ask(kind, content.encoded(), at: place, seat),
            let answer = ForwardedAnswerFields(valid: bytes)?.answer
        else { return .refused("\(place) does not respond") }
        return answer.content
    }
}
