// ClientReadRate.swift: whether a client takes the answers that wait for it.
// Belongs here: the pace. Never here: what happens to a client that is too slow (LoopContext.swift).
// Only bytes of answers count, and only many of them: a client that takes one byte now and then, or
// only asks for acknowledgements, is as slow as one that takes nothing. They are taken when they have left
// the channel, which holds many seconds' worth for a slow client.

struct ClientReadRate {
    /// When the client last had taken enough, or its first answer began to wait; nil while none waits.
    private var since: Int64?
    /// What the channel would hold if the client had taken nothing since.
    private var unreadBytes = 0

    /// Notes that so much of the answers was given to the channel.
    mutating func noteWritten(_ count: Int) { unreadBytes += count }

    /// Looks what the client took, while more waits.
    ///
    /// - Parameter held: the bytes in the channel.
    mutating func sample(held: Int, at now: Int64) {
        guard since == nil || unreadBytes - held >= Limits.readBytesPerSecondMin else { return }
        since = now
        unreadBytes = held
    }

    /// Notes that nothing waits any more.
    mutating func noteDrained() { since = nil }

    /// Whether answers wait, and the client took too little of them for over a second.
    func isSlow(at now: Int64) -> Bool {
        guard let since else { return false }
        return now - since > 1_000_000_000
    }
}
