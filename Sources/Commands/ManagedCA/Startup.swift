// Startup.swift: how long a command waits for members that do not listen yet.
// Belongs here: the pauses, and their message. Never here: connecting.
// Scripts run `martlet token create` and `martlet cluster join` right after they have started a member.

internal import Machine
internal import Offline

struct Startup {
    private var poll: Poll
    private var isAnnounced = false

    /// - Parameter timeout: the value of --timeout, if it is given.
    init(timeout: Int? = nil) {
        poll = Poll(until: MonotonicClock.nanoseconds + UInt64(timeout ?? 15_000) * 1_000_000)
    }

    /// Sleeps before the next attempt; returns false instead once a member has had time to start.
    mutating func pause() -> Bool {
        if !isAnnounced { Console.warn("martlet: waiting: no member accepts connections yet") }
        isAnnounced = true
        return poll.pause()
    }
}
