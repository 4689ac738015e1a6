// Span.swift: fixed and random durations in experiment files.
// Belongs here: parsing, formatting and sampling them. Never here: what they configure (Settings.swift).

package import Raft

/// A duration in whole microseconds.
package struct Span: Hashable, Comparable, Sendable {
    package var microseconds: Int

    package init(microseconds: Int) { self.microseconds = microseconds }

    package static let zero = Span(microseconds: 0)

    package static func milliseconds(_ count: Int) -> Span { Span(microseconds: count * 1000) }

    package static func seconds(_ count: Int) -> Span { Span(microseconds: count * 1_000_000) }

    private static let units: [(name: String, microseconds: Int)] = [
        ("us", 1), ("ms", 1000), ("s", 1_000_000), ("m", 60_000_000), ("h", 3_600_000_000),
    ]

    /// One day, which exceeds any trial and keeps sums from overflowing.
    private static let microsecondsMax = 86_400_000_000.0

    /// Parses `150ms`, `1.5s` or `0`.
    package init(_ text: some StringProtocol) throws(LabError) {
        let digits = text.prefix { $0.isASCII && ($0.isNumber || $0 == ".") }
        let unit = text[digits.endIndex...]
        guard let number = Double(String(digits)), number.isFinite else {
            throw LabError("\"\(text)\" is not a duration such as 150ms, 1.5s or 10us")
        }
        if unit.isEmpty, number == 0 {
            self = .zero
            return
        }
        guard let scale = Self.units.first(where: { $0.name == unit })?.microseconds else {
            throw LabError("\"\(text)\" needs a unit: us, ms, s, m or h")
        }
        let microseconds = (number * Double(scale)).rounded()
        guard microseconds <= Self.microsecondsMax else {
            throw LabError("\"\(text)\" is more than a day")
        }
        self.init(microseconds: Int(microseconds))
    }

    package static func < (left: Span, right: Span) -> Bool {
        left.microseconds < right.microseconds
    }
}

/// A duration that is uniformly distributed between two bounds.
package struct SpanRange: Hashable, Sendable {
    package var minimum: Span
    package var maximum: Span

    package init(_ minimum: Span, _ maximum: Span) {
        self.minimum = minimum
        self.maximum = maximum
    }

    /// Parses `2ms`, `2ms spread=10%` or `30ms..40ms`.
    package init(_ words: [Substring]) throws(LabError) {
        guard let first = words.first else { throw LabError("a duration is missing") }
        if let dots = first.firstRange(of: "..") {
            let minimum = try Span(first[..<dots.lowerBound])
            let maximum = try Span(first[dots.upperBound...])
            guard words.count == 1, minimum <= maximum else {
                throw LabError("a range is written as 30ms..40ms")
            }
            self.init(minimum, maximum)
            return
        }
        let middle = try Span(first)
        var percent = 0.0
        if words.count == 2, words[1].hasPrefix("spread=") {
            percent = try Percent.read(words[1].dropFirst("spread=".count))
        } else if words.count > 1 {
            throw LabError("unexpected \"\(words[1])\"; only spread=N% may follow a duration")
        }
        guard percent <= 100 else { throw LabError("the maximum spread is 100%") }
        let half = Int((Double(middle.microseconds) * percent / 100).rounded())
        self.init(
            Span(microseconds: middle.microseconds - half),
            Span(microseconds: middle.microseconds + half))
    }

    package var mean: Span { Span(microseconds: (minimum.microseconds + maximum.microseconds) / 2) }

    /// Draws a duration, in microseconds.
    package func draw(_ random: inout SeededGenerator) -> Int {
        let width = maximum.microseconds - minimum.microseconds
        guard width > 0 else { return minimum.microseconds }
        return minimum.microseconds + Int(random.next(below: UInt64(width) + 1))
    }
}

package enum Percent {
    /// Exceeds any useful value, and keeps a share of the longest `Span` from overflowing.
    private static let maximum = 1_000_000

    /// Parses `10%` as 10.
    package static func read(_ text: some StringProtocol) throws(LabError) -> Double {
        guard text.hasSuffix("%"), let number = Double(String(text.dropLast())), number >= 0,
            number.isFinite
        else { throw LabError("\"\(text)\" is not a percentage such as 10%") }
        guard number <= Double(maximum) else { throw LabError("\"\(text)\" exceeds \(maximum)%") }
        return number
    }
}

extension Span: CustomStringConvertible {
    /// The duration in the largest unit that leaves no fraction.
    package var description: String {
        guard microseconds != 0 else { return "0" }
        let unit = Self.units.last { microseconds % $0.microseconds == 0 } ?? Self.units[0]
        return "\(microseconds / unit.microseconds)\(unit.name)"
    }
}
