// ClientReadRate.swift: detects a client that reads its responses too slowly.
// Belongs here: measuring the rate. Never here: what happens to a slow client (LoopContext.swift).
// Only response bytes count, and a minimum rate applies, so a client cannot evade detection by reading a trickle or by
// making the server send acknowledgments.
// Bytes count as read when they leave the channel, which can buffer many seconds of data for a slow client.

struct ClientReadRate {
    /// When the client last met the minimum rate, or the backlog began; nil without a backlog.
    private var since: Int64?
    /// The bytes that the channel would hold if the client had read nothing after `since`.
    private var unreadBytes = 0

    /// Records response bytes passed to the channel.
    mutating func noteWritten(_ count: Int) { unreadBytes += count }

    /// Checks the client's progress during a backlog, given that the channel now holds `held` bytes.
    mutating func sample(held: Int, at now: Int64) {
        guard since == nil || unreadBytes - held >= Limits.readBytesPerSecondMin else { return }
        since = now
        unreadBytes = held
    }

    /// Records that the backlog is gone.
    mutating func noteDrained() { since = nil }

    /// Whether there is a backlog and the client has read too little of it for over a second.
    func isSlow(at now: Int64) -> Bool {
        guard let since else { return false }
        return now - since > 1_000_000_000
    }
}
