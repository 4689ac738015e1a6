// MessageFields.swift: a message as flat integer fields, shared by the encodings.
// Belongs here: the meaning of each field for each kind of message. Never here: bytes (Message+Bytes.swift, and
// RaftMessageCodec.swift for connections between Martlet's members).

/// The flat form of a message; `kind` determines which fields are used.
package struct MessageFields: Hashable, Sendable {
    /// The message kinds; a number is never reused for another kind.
    package enum Kind: UInt64 {
        case preVoteRequest = 1
        case preVoteResponse
        case voteRequest
        case voteResponse
        case append
        case appendAccepted
        case appendRejected
        case heartbeat
        case heartbeatResponse
        case readIndexRequest
        case readIndexResponse
        case timeoutNow
        case snapshotOffer
    }

    /// The raw value of a `Kind`, or an unknown value from a later version.
    package var kind: UInt64 = 0
    package var from: UInt64 = 0
    package var to: UInt64 = 0
    package var term: UInt64 = 0
    package var index: UInt64 = 0
    package var indexTerm: UInt64 = 0
    package var commit: UInt64 = 0
    package var flag = false
    package var number: UInt64 = 0
    /// The read round in a read index request or response; other versions may omit it.
    package var round: UInt64 = 0

    package init() {}
}

// MARK: from a message

extension MessageFields {
    /// Flattens a message; the entries of an append are encoded separately.
    package init(_ message: Message) {
        from = message.from.rawValue
        to = message.to.rawValue
        term = message.term.rawValue
        switch message.body {
        case .preVoteRequest(let last): set(.preVoteRequest, last)
        case .preVoteAnswer(let granted): set(.preVoteResponse, flag: granted)
        case .voteRequest(let last, let isTransfer): set(.voteRequest, last, flag: isTransfer)
        case .voteAnswer(let granted): set(.voteResponse, flag: granted)
        case .append(let previous, _, let commit): set(.append, previous, commit: commit)
        case .committed(let last):
            // An empty append with a "no response needed" flag; a release that ignores the flag just responds.
            set(.append, last, commit: last.index, flag: true)
        case .appendAccepted(let match):
            set(.appendAccepted, EntryID(term: .zero, index: match))
        case .appendRejected(let previous, let hint):
            set(.appendRejected, hint, number: previous.rawValue)
        case .heartbeat(let commit, let round):
            set(.heartbeat, commit: commit, number: round.rawValue)
        case .heartbeatAnswer(let round): set(.heartbeatResponse, number: round.rawValue)
        case .readIndexRequest(let context, let heard):
            set(.readIndexRequest, round: heard, number: context.rawValue)
        case .readIndexAnswer(let context, let index, let round):
            set(
                .readIndexResponse, EntryID(term: .zero, index: index ?? .zero), flag: index != nil,
                round: round, number: context.rawValue)
        case .timeoutNow: set(.timeoutNow)
        case .snapshotOffer(let last): set(.snapshotOffer, last)
        }
    }

    private mutating func set(
        _ kind: Kind, _ entryID: EntryID = .zero, commit: LogIndex = .zero, flag: Bool = false,
        round: ReadRound = .zero, number: UInt64 = 0
    ) {
        self.kind = kind.rawValue
        index = entryID.index.rawValue
        indexTerm = entryID.term.rawValue
        self.commit = commit.rawValue
        self.flag = flag
        self.round = round.rawValue
        self.number = number
    }
}

// MARK: to a message

extension MessageFields {
    /// No correct member sends a larger term, index or round; incrementing one could overflow and trap.
    package static let countMax = UInt64.max >> 1

    /// Builds the message; nil if its kind is unknown or its values are out of range.
    ///
    /// - Parameter entry: builds the entry at a position in `0..<entryCount`, using `entry(at:term:kind:payload:)`.
    package func message(entryCount: Int, entry: (Int) -> Entry?) -> Message? {
        guard let kind = Kind(rawValue: kind), isCountable(kind),
            let body = body(kind, entryCount, entry)
        else { return nil }
        return Message(from: MemberID(from), to: MemberID(to), term: Term(term), body: body)
    }

    /// Builds an entry; its index is not sent, because entries follow `previous` without gaps.
    package func entry(at position: Int, term: UInt64, kind: UInt64, payload: [UInt8]) -> Entry? {
        guard term <= Self.countMax, let number = UInt8(exactly: kind),
            let kind = Entry.Kind(rawValue: number)
        else { return nil }
        let id = EntryID(term: Term(term), index: LogIndex(index + 1 + UInt64(position)))
        return Entry(id: id, kind: kind, payload: payload)
    }

    private func isCountable(_ kind: Kind) -> Bool {
        let isNumberCounted: Bool =
            switch kind {
            case .appendRejected, .heartbeat, .heartbeatResponse: true
            case .preVoteRequest, .preVoteResponse, .voteRequest, .voteResponse, .append,
                .appendAccepted, .readIndexRequest, .readIndexResponse, .timeoutNow, .snapshotOffer:
                false
            }
        // `countMax` has every bit set but the top one, so checking the OR of all values checks each.
        let all = term | index | indexTerm | commit | round | (isNumberCounted ? number : 0)
        return all <= Self.countMax
    }

    private var entryID: EntryID { EntryID(term: Term(indexTerm), index: LogIndex(index)) }

    private func body(
        _ kind: Kind, _ entryCount: Int, _ entry: (Int) -> Entry?
    ) -> Message.Body? {
        switch kind {
        case .preVoteRequest: .preVoteRequest(last: entryID)
        case .preVoteResponse: .preVoteAnswer(granted: flag)
        case .voteRequest: .voteRequest(last: entryID, isTransfer: flag)
        case .voteResponse: .voteAnswer(granted: flag)
        case .append where flag && entryCount == 0: .committed(last: entryID)
        case .append:
            Self.entries(entryCount, entry).map {
                .append(previous: entryID, entries: $0, commit: LogIndex(commit))
            }
        case .appendAccepted: .appendAccepted(match: LogIndex(index))
        case .appendRejected: .appendRejected(previous: LogIndex(number), hint: entryID)
        case .heartbeat: .heartbeat(commit: LogIndex(commit), round: ReadRound(number))
        case .heartbeatResponse: .heartbeatAnswer(round: ReadRound(number))
        case .readIndexRequest:
            .readIndexRequest(context: ReadContext(number), heard: ReadRound(round))
        case .readIndexResponse:
            .readIndexAnswer(
                context: ReadContext(number), index: flag ? LogIndex(index) : nil,
                round: ReadRound(round))
        case .timeoutNow: .timeoutNow
        case .snapshotOffer: .snapshotOffer(last: entryID)
        }
    }

    private static func entries(_ count: Int, _ entry: (Int) -> Entry?) -> [Entry]? {
        var result: [Entry] = []
        result.reserveCapacity(count)
        for position in 0..<count {
            guard let next = entry(position) else { return nil }
            result.append(next)
        }
        return result
    }
}
