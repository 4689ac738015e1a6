// MessageFilter.swift: the kinds of Raft messages that a fault can drop selectively.
// Belongs here: classifying messages. Never here: fault timing (Faults/), delivery (Network.swift).

import Raft

enum MessageFilter: CaseIterable {
    case appends, appendResponses, heartbeats, heartbeatResponses, votes, readResponses

    func matches(_ body: Message.Body) -> Bool {
        switch body {
        case .append, .committed, .snapshotOffer: self == .appends
        case .appendAccepted, .appendRejected: self == .appendResponses
        case .heartbeat: self == .heartbeats
        case .heartbeatAnswer: self == .heartbeatResponses
        case .preVoteRequest, .preVoteAnswer, .voteRequest, .voteAnswer, .timeoutNow: self == .votes
        case .readIndexRequest, .readIndexAnswer: self == .readResponses
        }
    }
}
