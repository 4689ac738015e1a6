// LinkHistory.swift: what has recently happened to the connections with one member.
// Belongs here: remembering it for a while. Never here: judging it (Diagnostics).

internal import Diagnostics

/// The recent connection events of one peer; all times are monotonic milliseconds.
struct LinkHistory {
    /// The IP address from which the member last connected.
    private(set) var address: String?
    /// What ran the member when it last connected; advice needs this once the member is down.
    var supervisor: Supervisor?
    private var disconnectTimes: [UInt64] = []
    private var clone: (url: String, seen: UInt64)?
    private var unlisted: (url: String, seen: UInt64)?

    private static let disconnectWindowMilliseconds: UInt64 = 300_000
    private static let cloneWindowMilliseconds: UInt64 = 60_000
    /// A refused member retries every second.
    private static let unlistedWindowMilliseconds: UInt64 = 5_000

    mutating func connected(from address: String) {
        // The clone may have been the member itself: after a reboot, it is refused until its old connection times out.
        self.address = address
        clone = nil
        unlisted = nil
    }

    mutating func disconnected(now: UInt64) {
        disconnectTimes = disconnectTimes.suffix(99) + [now]
    }

    /// A process with the member's ID was refused, because the member is connected already.
    mutating func refusedClone(at url: String, now: UInt64) {
        clone = (String(url.prefix(300)), now)
    }

    /// The member was refused, because the member list lacks its peer URL.
    mutating func refusedUnlisted(at url: String, now: UInt64) {
        unlisted = (String(url.prefix(300)), now)
    }

    func add(to report: inout LinkReport, now: UInt64) {
        report.supervisor = supervisor
        report.disconnects = Int64(
            disconnectTimes.count { now - $0 < Self.disconnectWindowMilliseconds })
        if let unlisted, now - unlisted.seen < Self.unlistedWindowMilliseconds {
            report.unlistedURL = unlisted.url
        }
        if let clone, now - clone.seen < Self.cloneWindowMilliseconds {
            report.cloneURL = clone.url
        }
    }
}
