// Expectation.swift: a published value, and how near a trial's figures have to come.
// Belongs here: the line `expect`, and judging by it. Never here: figures (Statistics.swift).
//
//   expect timeout=150ms+5ms led median 287ms within 20%
//   expect led p99.9 under 1500ms
//   expect fault=power_leader never share under 1%
//   expect write median as world=core within 10%
//   expect splits share as formula within 20%

/// What a figure should be.
package struct Expectation: Sendable, Equatable {
    /// What a figure is of.
    package enum Subject: Sendable, Equatable {
        /// A column of all trials.
        case column(Column)
        /// The trials that ended so.
        case outcome(Outcome)
    }

    /// What it is held against.
    package enum Value: Sendable, Equatable {
        /// A value in the column's unit.
        case number(Int)
        /// The figure of another series, which differs from this one in these sweeps.
        case series([Label])
        /// What the formula gives, where there is one.
        case formula
    }

    /// How it is held against that.
    package enum Rule: Sendable, Equatable {
        /// It only stands beside it.
        case informational
        /// It differs by so many percent at most.
        case within(Double)
        /// It is less.
        case under
        /// It is more.
        case over
    }

    /// The series that it is about: those with all these labels.
    package var labels: [Label]
    /// What the figure is of.
    package var subject: Subject
    /// Which figure.
    package var statistic: Statistic
    /// What it is held against.
    package var value: Value
    /// How.
    package var rule: Rule

    /// Reads what follows `expect`.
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

    /// What the figure counts in.
    package var unit: Column.Unit { Self.unit(subject, statistic) }

    /// The figure in these trials.
    package func measure(_ trials: [Trial]) -> Int? {
        switch subject {
        case .column(let column): return Sample(trials, column).compute(statistic)
        case .outcome(let outcome):
            guard !trials.isEmpty else { return nil }
            return trials.count { $0.outcome == outcome } * 100_000 / trials.count
        }
    }

    /// Whether a figure is as expected; an endless one is above everything.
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

/// A sweep and one of its values, as series are named by.
package struct Label: Sendable, Hashable, CustomStringConvertible {
    /// The sweep.
    package var name: String
    /// The value, its words joined by `_`.
    package var value: String

    /// Makes one.
    package init(name: String, value: String) {
        self.name = name
        self.value = value
    }

    /// Reads `timeout=150ms+5ms`; nil if there is no `=`.
    package init?(_ text: some StringProtocol) {
        guard let index = text.firstIndex(of: "=") else { return nil }
        self.init(
            name: String(text[..<index]), value: String(text[text.index(after: index)...]))
    }

    /// `timeout=150ms+5ms`.
    package var description: String { "\(name)=\(value)" }

    /// Takes all labels from the beginning of a line.
    static func read(_ words: inout ArraySlice<Substring>) throws(LabError) -> [Label] {
        var labels: [Label] = []
        while let word = words.first, let label = Label(word) {
            labels.append(label)
            words.removeFirst()
        }
        return labels
    }
}
