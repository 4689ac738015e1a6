// Expectation.swift: an expected result, such as a published value, and the tolerance around it.
// Belongs here: parsing and evaluating `expect` lines. Never here: computing statistics (Statistics.swift).
//
//   expect timeout=150ms+5ms led median 287ms within 20%
//   expect led p99.9 under 1500ms
//   expect fault=power_leader never share under 1%
//   expect write median as world=core within 10%
//   expect splits share as formula within 20%

/// An assertion about a statistic of a series.
package struct Expectation: Sendable, Equatable {
    /// The quantity that is measured.
    package enum Subject: Sendable, Equatable {
        case column(Column)
        /// The share of trials with this outcome.
        case outcome(Outcome)
    }

    /// The reference that the statistic is compared with.
    package enum Value: Sendable, Equatable {
        /// A constant in the expectation's `unit`: microseconds, thousandths of a percent or a count.
        case number(Int)
        /// The same statistic of another series, which has these labels and otherwise those of the checked series.
        case series([Label])
        /// The prediction of `ClosedForm`, where one applies.
        case formula
    }

    package enum Rule: Sendable, Equatable {
        /// The reference is only printed beside the result.
        case informational
        /// The maximum difference, in percent of the reference.
        case within(Double)
        case under
        case over
    }

    /// The expectation applies to every series that has all these labels.
    package var labels: [Label]
    package var subject: Subject
    package var statistic: Statistic
    package var value: Value
    package var rule: Rule

    /// Parses the words after `expect`.
    package init(_ words: [Substring]) throws(LabError) {
        var rest = words[...]
        labels = try Label.read(&rest)
        guard let name = rest.popFirst() else { throw LabError(Self.usage) }
        if let column = Column(rawValue: String(name)) {
            subject = .column(column)
        } else if let outcome = Outcome(rawValue: String(name)) {
            subject = .outcome(outcome)
        } else {
            throw LabError("\"\(name)\" is not a column or an outcome; usage: \(Self.usage)")
        }
        guard let word = rest.popFirst(),
            let statistic = Statistic(rawValue: String(Keyword.statistic(word)))
        else {
            throw LabError(
                "\"\(name)\" must be followed by one of "
                    + Statistic.allCases.map(\.rawValue).joined(separator: ", "))
        }
        self.statistic = statistic
        rule = .informational
        if let word = rest.first, word == "under" || word == "over" {
            rule = word == "under" ? .under : .over
            rest.removeFirst()
        }
        if rest.first == "as" {
            rest.removeFirst()
            if rest.first == "formula" {
                rest.removeFirst()
                value = .formula
            } else {
                value = .series(try Label.read(&rest))
            }
        } else {
            guard let text = rest.popFirst() else {
                throw LabError("the expectation needs a value")
            }
            value = .number(try Self.number(text, subject, statistic))
        }
        if rule == .informational, rest.first == "within", rest.count == 2, let share = rest.last {
            rule = .within(try Percent.read(share))
            rest = []
        }
        guard rest.isEmpty else {
            throw LabError("unexpected \"\(rest.joined(separator: " "))\" after the expectation")
        }
    }

    private static let usage =
        "expect [SWEEP=VALUE ...] COLUMN STATISTIC VALUE [within 20%], or \"under\" or \"over\" before the value"

    private static func number(
        _ text: Substring, _ subject: Subject, _ statistic: Statistic
    ) throws(LabError) -> Int {
        switch unit(subject, statistic) {
        case .time: return try Span(text).microseconds
        case .share: return Int((try Percent.read(text) * 1000).rounded())
        case .count:
            guard let number = Int(text) else { throw LabError("\"\(text)\" is not an integer") }
            return number
        }
    }

    private static func unit(_ subject: Subject, _ statistic: Statistic) -> Column.Unit {
        guard case .column(let column) = subject, statistic != .none, statistic != .share else {
            return .share
        }
        return column.unit
    }

    package var unit: Column.Unit { Self.unit(subject, statistic) }

    package func measure(_ trials: [Trial]) -> Int? {
        switch subject {
        case .column(let column): return Sample(trials, column).compute(statistic)
        case .outcome(let outcome):
            guard !trials.isEmpty else { return nil }
            return trials.count { $0.outcome == outcome } * 100_000 / trials.count
        }
    }

    /// Whether the measured value satisfies the rule; nil counts as infinity.
    package func isMet(_ measured: Int?, by expected: Int?) -> Bool {
        switch rule {
        case .informational: return true
        case .under:
            guard let measured else { return false }
            return expected.map { measured < $0 } ?? true
        case .over:
            guard let expected else { return false }
            return measured.map { $0 > expected } ?? true
        case .within(let percent):
            guard let measured, let expected else { return measured == nil && expected == nil }
            return Double(abs(measured - expected)) <= Double(expected) * percent / 100
        }
    }
}

/// The name of a sweep and one of its values; a series is identified by its labels.
package struct Label: Sendable, Hashable, CustomStringConvertible {
    package var name: String
    /// The value, its words joined by `_`.
    package var value: String

    package init(name: String, value: String) {
        self.name = name
        self.value = value
    }

    /// Parses `timeout=150ms+5ms`; nil if there is no `=`.
    package init?(_ text: some StringProtocol) {
        guard let index = text.firstIndex(of: "=") else { return nil }
        self.init(
            name: String(text[..<index]), value: String(text[text.index(after: index)...]))
    }

    package var description: String { "\(name)=\(value)" }

    /// Removes and returns the leading labels of `words`.
    static func read(_ words: inout ArraySlice<Substring>) throws(LabError) -> [Label] {
        var labels: [Label] = []
        while let word = words.first, let label = Label(word) {
            labels.append(label)
            words.removeFirst()
        }
        return labels
    }
}
