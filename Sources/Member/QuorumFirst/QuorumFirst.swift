// QuorumFirst.swift: chooses the followers that get an isolated request's messages first, and holds the others'.
// Belongs here: the choice, and its timeout. Never here: which requests qualify (QuorumSender.swift).
// Source: Replication.md, "Isolated requests".

internal import Etcd
internal import Raft

/// Sends a leader's broadcast only to the fastest followers that complete a quorum.
///
/// A *position* identifies a broadcast: the index of its entry, or its read round. Raft tolerates late and lost
/// messages, so a wrong choice costs one timeout and never safety.
struct QuorumFirst {
    /// The followers that responded first to the last trial.
    private(set) var fastest: [MemberID] = []
    /// The last broadcast that went to all followers in order to find the fastest ones.
    private var trial: UInt64 = 0
    private var broadcastsSinceTrial = 0
    private var position: UInt64 = 0
    /// The followers that vote.
    private var followers: [MemberID] = []
    /// Each broadcast earns one, and messages are held only while this is positive.
    private var credit = -QuorumFirst.trialInterval
    private var held: [Message] = []
    /// When the held messages must be sent; nil if there are none.
    private(set) var deadline: Tick?

    static let trialInterval = 32
    /// The credit that a timeout costs, so that in the long run at most one broadcast in this many times out.
    static let timeoutCost = 50
    static let creditMax = 10 * timeoutCost

    var hasCredit: Bool { credit > 0 }

    private var neededCount: Int { (followers.count + 1) / 2 }

    /// Removes from a broadcast, and holds, the messages to followers that the quorum does not need.
    mutating func hold(
        from messages: inout [Message], at position: UInt64, followers: [MemberID], until end: Tick
    ) {
        guard held.isEmpty else { return }
        let areFastestUsable =
            followers == self.followers && fastest.count == neededCount
            && fastest.allSatisfy { member in messages.contains { $0.to == member } }
        self.position = position
        self.followers = followers
        credit = min(credit + 1, Self.creditMax)
        broadcastsSinceTrial += 1
        guard hasCredit, broadcastsSinceTrial < Self.trialInterval, areFastestUsable else {
            return beginTrial()
        }
        let isSpare = { [fastest] (message: Message) in
            followers.contains(message.to) && !fastest.contains(message.to)
        }
        held = messages.filter(isSpare)
        messages.removeAll(where: isSpare)
        deadline = held.isEmpty ? nil : end
    }

    private mutating func beginTrial() {
        trial = position
        fastest = []
        broadcastsSinceTrial = 0
    }

    mutating func noteResponse(from member: MemberID, at position: UInt64) {
        guard fastest.count < neededCount, position >= trial, followers.contains(member),
            !fastest.contains(member)
        else { return }
        fastest.append(member)
    }

    /// Takes the messages that are held for a member, in order.
    mutating func take(to member: MemberID) -> [Message] {
        let taken = held.filter { $0.to == member }
        held.removeAll { $0.to == member }
        if held.isEmpty { deadline = nil }
        return taken
    }

    /// Takes all held messages if the quorum has not responded in time.
    mutating func takeOverdue(now: Tick) -> [Message] {
        guard let deadline, deadline <= now else { return [] }
        credit -= Self.timeoutCost
        beginTrial()
        defer { dropHeld() }
        return held
    }

    mutating func dropHeld() {
        held = []
        deadline = nil
    }
}
