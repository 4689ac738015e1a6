// PeerProbe.swift: how long a message to another member and back takes, and whether the clocks of the two agree.
// Belongs here: what is in the message, and reading it. Never here: sending it (PeerNetwork.swift).
// A question is this member's monotonic clock and eight bytes of 0, in whose place the other one puts its time of day.
// Releases that do not know of that ask with the first half alone, and give back whatever they are asked.

internal import Etcd
internal import Logging
internal import Machine
internal import Member
internal import Storage

/// Looks at the answers of one member.
struct PeerProbe {
    /// Between two questions to one member: etcd asks as often.
    static let intervalMilliseconds: Int64 = 5_000
    /// Clocks that are further apart are told of, as by etcd.
    private static let clockSkewNanosecondsMax: Int64 = 1_000_000_000
    private static let requestBytes = 16

    private let member: UInt64
    private let counts: PeerCounts
    private let clockSkewWarning: RateLimitedWarning
    /// The mean of the round trips, in nanoseconds; nil before the first.
    private(set) var mean: UInt64?
    private var last: UInt64 = 0
    /// By how many nanoseconds the member's clock is ahead; 0 if it differs by less than a second.
    private(set) var clockLead: Int64 = 0

    init(of member: UInt64, counts: PeerCounts, logger: Logger) {
        self.member = member
        self.counts = counts
        clockSkewWarning = RateLimitedWarning(logger)
    }

    /// In nanoseconds; 0 before the first.
    ///
    /// One outage stays in the mean for minutes, but not in this.
    var recentRoundTrip: UInt64 { min(mean ?? 0, last) }

    /// What to ask any member.
    ///
    /// - Parameter now: of the monotonic clock, in nanoseconds.
    static func request(at now: UInt64 = MonotonicClock.nanoseconds) -> [UInt8] {
        bytes(of: now) + bytes(of: 0)
    }

    /// What to answer any member.
    ///
    /// - Parameter timeOfDay: nanoseconds since 1970.
    static func response(
        to request: [UInt8], timeOfDay: Int64 = WallClock.nanosecondsSince1970
    ) -> [UInt8] {
        guard request.count == requestBytes else { return request }
        return Array(request.prefix(8)) + bytes(of: UInt64(bitPattern: timeOfDay))
    }

    /// Takes the answer to a question; what is no answer is passed over.
    ///
    /// - Returns: by how many nanoseconds the member's clock is ahead, if that is known within half a second.
    @discardableResult
    mutating func handleResponse(
        _ response: [UInt8], now: UInt64 = MonotonicClock.nanoseconds,
        timeOfDay: Int64 = WallClock.nanosecondsSince1970
    ) -> Int64? {
        guard response.count == Self.requestBytes else { return nil }
        let (sent, time) = response.withUnsafeBytes {
            (
                UInt64(littleEndian: $0.loadUnaligned(as: UInt64.self)),
                Int64(littleEndian: $0.loadUnaligned(fromByteOffset: 8, as: Int64.self))
            )
        }
        guard sent <= now else { return nil }
        counts.roundTripSeconds.observe(nanoseconds: smoothed(now - sent))
        counts.roundTrips.add(nanoseconds: now - sent)
        guard time != 0 else { return nil }
        compare(time, with: timeOfDay, roundTrip: now - sent, at: now)
        guard now - sent < Self.clockSkewNanosecondsMax else { return nil }
        return time &- timeOfDay &+ Int64(now - sent) / 2
    }

    /// Takes a round trip into the mean, as an eighth of it, and returns that.
    ///
    /// etcd shows the same, and its alert rule counts on it: of so few values a single slow one would ring it.
    private mutating func smoothed(_ roundTrip: UInt64) -> UInt64 {
        let next = mean.map { $0 - $0 / 8 + roundTrip / 8 } ?? roundTrip
        (mean, last) = (next, roundTrip)
        return next
    }

    /// Warns if the clocks differ whenever in the round trip the other member looked at its own.
    private mutating func compare(_ time: Int64, with own: Int64, roundTrip: UInt64, at now: UInt64)
    {
        // Whatever the other one says must not overflow.
        let leadMin = time &- own
        let leadMax = leadMin &+ Int64(clamping: roundTrip)
        let isAhead = leadMin > Self.clockSkewNanosecondsMax
        clockLead = isAhead ? leadMin : leadMax < -Self.clockSkewNanosecondsMax ? leadMax : 0
        guard clockLead != 0 else { return }
        let difference = Int64(clamping: clockLead.magnitude)
        // Scripts look for etcd's words before the colon.
        clockSkewWarning.log(
            "high clock drift: this member's clock differs from a peer's. Synchronize both with NTP",
            [
                "member": "\(member.idText)",
                "its clock": "\(DurationText.text(difference)) \(isAhead ? "ahead" : "behind")",
            ], at: Tick(milliseconds: now / 1_000_000))
    }

    private static func bytes(of number: UInt64) -> [UInt8] {
        withUnsafeBytes(of: number.littleEndian) { Array($0) }
    }
}
