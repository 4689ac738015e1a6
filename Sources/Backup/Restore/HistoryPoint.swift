// HistoryPoint.swift: a revision or a time given on the command line.
// Belongs here: parsing it. Never here: the calendar (CivilTime.swift), finding a time's revision.

package import Offline
internal import Settings
package import Storage

/// A state of the store, named by a flag.
package struct HistoryPoint: Equatable, Sendable {
    package enum Kind: Equatable, Sendable {
        case revision(Int64)
        /// Unix time in seconds; means the state before any change made in that second.
        case time(Int64)
    }

    package let kind: Kind
    private let text: String
    /// This machine's Unix time when the point was parsed; nil for a revision.
    private(set) var now: Int64?

    package static let acceptedFormats =
        "a revision, or a time such as 14:03, \"10m ago\" or 2026-01-02T14:03:00Z"

    package init(revision: Int64) {
        kind = .revision(revision)
        text = "\(revision)"
    }

    package init(_ input: String, flag: String, now: Int64) throws(CommandError) {
        text = input.split(whereSeparator: \.isWhitespace).joined(separator: " ")
        if let revision = Int64(text), (1..<1 << 42).contains(revision) {
            kind = .revision(revision)
            return
        }
        let lower = text.lowercased()
        var parsed = lower == "now" ? now + 1 : Self.age(lower).map { now - $0 }
        do throws(CivilTime.Ambiguity) {
            if parsed == nil { parsed = try CivilTime.read(lower, now: now) }
        } catch {
            throw .usage("--\(flag): \"\(text)\" \(error.reason)")
        }
        guard let second = parsed, second > 0 else {
            throw .usage("--\(flag): \"\(text)\" is not valid: expected \(Self.acceptedFormats)")
        }
        guard second <= now + 1 else {
            throw .usage(
                "--\(flag): \(CivilTime.text(second)) is in the future; it is \(CivilTime.text(now)) now"
            )
        }
        kind = .time(second)
        self.now = now
    }

    /// Parses a duration such as "10m ago", "1h30m", "2d" or "10 minutes ago" into seconds.
    private static func age(_ text: String) -> Int64? {
        let span = (text.hasSuffix("ago") ? text.dropLast(3) : text[...]).filter { $0 != " " }
        let digits = span.prefix { $0.isASCII && $0.isNumber }
        let word = span.dropFirst(digits.count)
        let units: [(names: [String], seconds: Int64)] = [
            (["sec", "second"], 1), (["min", "minute"], 60), (["hr", "hour"], 3600),
            (["d", "day"], 86_400),
        ]
        let unit = units.first { $0.names.contains { word == $0 || word == $0 + "s" } }
        if let unit, let count = Int32(digits) { return Int64(count) * unit.seconds }
        return span == "0" ? nil : GoDuration.parse(span, allowsDays: true)?.components.seconds
    }

    /// Describes the resolved revision and how the time was interpreted, including its zone.
    package func explanation(revision: Int64) -> String {
        guard case .time(let second) = kind else { return "revision \(revision)" }
        return "revision \(revision) (\"\(text)\" is \(CivilTime.text(second)))"
    }

    /// Whether it was typed as "now", which for a backup means its newest state.
    var isNow: Bool { text.lowercased() == "now" }

    /// Returns the revision that the lookup found; throws if the recorded times allow more than one.
    package func revision(from lookup: TimeLookup, in source: String) throws(CommandError) -> Int64
    {
        let earliest = lookup.revisions.lowerBound
        let latest = lookup.revisions.upperBound
        guard earliest < latest else { return latest }
        if let labeled = lookup.labeled {
            throw .refused(
                "a clock of \(source) has jumped or is wrong, so \"\(text)\" may stand for any revision from "
                    + "\(max(1, earliest)) to \(latest): name one instead. The last revision with an earlier time is "
                    + "\(labeled); "
                    + "\"martlet history\" shows the changes around it")
        }
        guard earliest > 0 else {
            throw .refused(
                "\"\(text)\" is before the first recorded time of \(source), so it may stand for any revision up to "
                    + "\(latest), or for a time before the cluster existed: name a revision instead"
            )
        }
        throw .refused(
            "\(source) has no times for revisions \(earliest + 1) to \(latest), so the revision at \"\(text)\" is not "
                + "known: name one from \(earliest) to \(latest) instead. Times are missing for what was written while "
                + "the leader's clock was in doubt or a standby was behind, or by 0.5.0 or earlier. After a standby's "
                + "catch-up, revision \(latest + 1) may be from before that time too")
    }
}
