// HTTP1State.swift: the states of an HTTP/1.1 connection.
// Belongs here: the states. Never here: the transitions (HTTP1Handler.swift).

enum HTTP1State {
    case idle
    case receiving
    /// The request is complete, and the handler has not responded yet.
    case handling
    /// A streamed response is in progress.
    case streaming
    /// The WebSocket handshake response is being written.
    case upgrading
    /// The final response has been queued; further input is ignored.
    case closing

    /// The number of requests whose response is not complete yet.
    var pendingResponses: Int {
        switch self {
        case .handling, .streaming: 1
        case .idle, .receiving, .upgrading, .closing: 0
        }
    }
}
