// PeerTraffic.swift: collects a turn's output for one peer, so that it is sent together.
// Belongs here: dropping superseded messages. Never here: encoding (PeerFrame.swift), connections.

package import Raft

package struct PeerTraffic {
    package let member: MemberID
    package var messages: [Message] = []
    package var requests: [ForwardedRequest] = []
    package var responses: [ForwardedResponse] = []
    package var beacon: HealthBeacon?
    /// Whether this member has stepped down as leader without hearing from the peer, which may still receive from it.
    package var isUnresponsive = false

    package init(member: MemberID) { self.member = member }

    /// Appends a message, replacing the previous one if the new message supersedes it.
    package mutating func add(_ message: Message) {
        if let last = messages.last, message.supersedes(last) { messages.removeLast() }
        messages.append(message)
    }

    package var isEmpty: Bool {
        messages.isEmpty && requests.isEmpty && responses.isEmpty && !isUnresponsive
            && beacon == nil
    }

    package mutating func removeAll() {
        messages.removeAllForReuse()
        requests.removeAllForReuse()
        responses.removeAllForReuse()
        isUnresponsive = false
        beacon = nil
    }
}
