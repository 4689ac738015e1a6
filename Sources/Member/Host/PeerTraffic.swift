// PeerTraffic.swift: what a host gathers for another member during a turn, to send it at once.
// Belongs here: which message replaces which. Never here: bytes (PeerFrame.swift), connections.

package import Raft

/// What one turn of the replica has for one member.
package struct PeerTraffic {
    package let member: UInt64
    package var messages: [Message] = []
    package var requests: [ForwardedRequest] = []
    package var responses: [ForwardedResponse] = []
    /// Behind all that, the connections with the member are broken.
    package var disconnectsAfterward = false

    package init(member: UInt64) { self.member = member }

    /// Adds a message, in the place of the one before if that is worth nothing any more.
    package mutating func add(_ message: Message) {
        if let last = messages.last, message.supersedes(last) { messages.removeLast() }
        messages.append(message)
    }

    package var isEmpty: Bool { messages.isEmpty && requests.isEmpty && responses.isEmpty && !disconnectsAfterward }

    package mutating func removeAll() {
        messages.removeAll(keepingCapacity: true)
        requests.removeAll(keepingCapacity: true)
        responses.removeAll(keepingCapacity: true)
        disconnectsAfterward = false
    }
}
