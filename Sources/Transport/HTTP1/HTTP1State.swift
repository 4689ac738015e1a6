// HTTP1State.swift: where an HTTP/1.1 connection is between two requests.
// Belongs here: the names of the states. Never here: what leads from one to the next (HTTP1Handler.swift).

/// What the connection does now.
enum HTTP1State {
    case idle
    case receiving
    /// The request is complete, and waits for its answer.
    case handling
    /// The answer has begun and comes in parts.
    case streaming
    /// The client is told that the connection is a WebSocket from here on.
    case upgrading
    /// The last answer is given; whatever still arrives is ignored.
    case closing

    /// Calls that wait for their answer, or for the rest of it.
    var pendingResponses: Int {
        switch self {
        case .handling, .streaming: 1
        case .idle, .receiving, .upgrading, .closing: 0
        }
    }
}
