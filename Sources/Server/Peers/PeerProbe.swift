// PeerProbe.swift: measures the round-trip time and clock skew to another member.
// Belongs here: encoding and evaluating probes. Never here: sending them (PeerNetwork.swift).
// A request holds the sender's monotonic time and eight zero bytes, which the responder replaces with its wall clock.

internal import Etcd
internal import Logging
internal import Machine
internal import Member
internal import Raft
internal import Storage

/// Evaluates the probe responses of one peer.
struct PeerProbe {
    /// The same probe interval as etcd's.
    static let intervalMilliseconds: Int64 = 5_000
    /// A larger clock skew is logged, as in etcd.
    private static let clockSkewNanosecondsMax: Int64 = 1_000_000_000
    private static let requestBytes = 16

    private let member: MemberID
    private let counts: PeerCounts
    private let clockSkewWarning: RateLimitedWarning
    /// The moving average of the round-trip time, in nanoseconds; nil before the first response.
    private(set) var mean: UInt64?
    /// The last two round trips; `max` until they are measured.
    private var last: (UInt64, UInt64) = (.max, .max)
    /// By how many nanoseconds the member's clock is ahead; 0 if it differs by less than a second.
    private(set) var clockLead: Int64 = 0

    init(of member: MemberID, counts: PeerCounts, logger: Logger) {
        self.member = member
        self.counts = counts
        clockSkewWarning = RateLimitedWarning(logger)
    }

    /// The lowest of the average and the last two round trips, in nanoseconds; 0 before the first response.
    ///
    /// One pause of either member inflates the average for minutes, but says nothing about the network.
    var recentRoundTrip: UInt64 { min(mean ?? 0, last.0, last.1) }

    /// Encodes a probe; `now` is the monotonic time in nanoseconds.
    static func request(at now: UInt64 = MonotonicClock.nanoseconds) -> [UInt8] {
        bytes(of: now) + bytes(of: 0)
    }

    /// Encodes the response to a probe; `timeOfDay` is in nanoseconds since 1970.
    static func response(
        to request: [UInt8], timeOfDay: Int64 = WallClock.nanosecondsSince1970
    ) -> [UInt8] {
        guard request.count == requestBytes else { return request }
        return Array(request.prefix(8)) + bytes(of: UInt64(bitPattern: timeOfDay))
    }

    /// Records a probe response; ignores a malformed one.
    ///
    /// - Returns: by how many nanoseconds the member's clock is ahead; nil if the error could reach half a second.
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
        compare(time, with: timeOfDay, roundTrip: now - sent, at: now)
        guard now - sent < Self.clockSkewNanosecondsMax else { return nil }
        return time &- timeOfDay &+ Int64(now - sent) / 2
    }

    /// Updates and returns the moving average, in which the new sample has a weight of 1/8.
    ///
    /// etcd exports the same average, and its alert rule relies on it: a single slow raw sample would fire the alert.
    private mutating func smoothed(_ roundTrip: UInt64) -> UInt64 {
        let next = mean.map { $0 - $0 / 8 + roundTrip / 8 } ?? roundTrip
        mean = next
        last = (last.1, roundTrip)
        return next
    }

    /// Warns if the skew exceeds the limit no matter when during the round trip the peer read its clock.
    private mutating func compare(_ time: Int64, with own: Int64, roundTrip: UInt64, at now: UInt64)
    {
        // Wrapping arithmetic, because the peer may send any value.
        let leadMin = time &- own
        let leadMax = leadMin &+ Int64(clamping: roundTrip)
        let isAhead = leadMin > Self.clockSkewNanosecondsMax
        clockLead = isAhead ? leadMin : leadMax < -Self.clockSkewNanosecondsMax ? leadMax : 0
        guard clockLead != 0 else { return }
        let difference = Int64(clamping: clockLead.magnitude)
        // Scripts match etcd's text before the colon.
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
