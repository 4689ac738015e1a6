// Startup.swift: how long a command waits for members that do not listen yet.
// Belongs here: the pauses, and their message. Never here: connecting.
// Scripts run `martlet token create` and `martlet cluster join` right after they have started a member.

internal import Offline

struct Startup {
    private var poll = Poll(seconds: 15)
    private var isAnnounced = false

    /// Sleeps before the next attempt; returns false instead once a member has had time to start.
    mutating func pause() -> Bool {
        if !isAnnounced { Console.warn("martlet: waiting: no member accepts connections yet") }
        isAnnounced = true
        return poll.pause()
    }
}
