// ExperimentParser.swift: parses experiment files.
// Belongs here: lines and sweeps. Never here: what single settings mean (Settings.swift).
//
//   timeout 150ms+5ms               a setting
//   sweep timeout 150ms+0ms 150ms+5ms     a series for each value; several sweeps are multiplied
//   sweep fault kill leader | stop 5s leader    values of several words
//   case etcd: tick 100ms; clients 3      a series under a name; all cases are one sweep
//   # a comment

package struct ExperimentParser {
    private struct Sweep {
        var name: String
        /// Each value with the settings that it stands for.
        var values: [(text: String, settings: [[Substring]])]
        var line: Int
    }

    private var experiment: Experiment
    private var base = Settings()
    private var sweeps: [Sweep] = []
    private let file: String
    private var line = 0

    /// Limits the series per file, because more could not be read or run in reasonable time.
    private static let seriesMax = 10_000

    private init(file: String) {
        self.file = file
        let name = file.split(separator: "/").last ?? ""
        // The name is written to CSV files, so it must not contain commas.
        experiment = Experiment(
            name: String(
                (name.hasSuffix(".txt") ? name.dropLast(4) : name).map { $0 == "," ? "_" : $0 }))
    }

    /// Parses the text of an experiment file; errors include the line number.
    package static func parse(_ text: String, file: String) throws(LabError) -> Experiment {
        var parser = ExperimentParser(file: file)
        for line in text.split(omittingEmptySubsequences: false, whereSeparator: \.isNewline) {
            parser.line += 1
            do throws(LabError) { try parser.read(line) } catch {
                throw parser.locatedError(error, parser.line)
            }
        }
        return try parser.finish()
    }

    private func locatedError(_ error: LabError, _ line: Int) -> LabError {
        LabError("\(file):\(line): \(error)")
    }

    private mutating func read(_ text: Substring) throws(LabError) {
        let words = Self.words(text.prefix { $0 != "#" })
        guard let name = words.first else { return }
        let rest = Array(words.dropFirst())
        switch name {
        case "sweep": try readSweep(rest)
        case "case": try readCase(rest)
        case "expect": experiment.expectations.append(try Expectation(rest))
        case "trials":
            guard rest.count == 1, let count = Int(rest[0]), (1...10_000_000).contains(count) else {
                throw LabError("\"trials\" takes one number from 1 to 10000000")
            }
            experiment.trials = count
        case "show":
            for word in rest {
                guard let column = Column(rawValue: String(word)) else {
                    throw LabError(
                        "\"\(word)\" is not one of "
                            + Column.allCases.map(\.rawValue).joined(separator: ", "))
                }
                experiment.shownColumns.append(column)
            }
        case "curve":
            experiment.challengers = rest.map(String.init)
            experiment.hasCurve = true
        case "timeline":
            guard rest.count == 1 else {
                throw LabError("\"timeline\" takes one interval, such as 20ms")
            }
            let slice = try Span(rest[0])
            guard slice > .zero else {
                throw LabError("the timeline interval must be greater than 0")
            }
            experiment.slice = slice
        default: try base.set(name, rest)
        }
    }

    private static func words(_ text: Substring) -> [Substring] {
        text.split { $0 == " " || $0 == "\t" || $0 == "\r" }
    }

    private mutating func readSweep(_ words: [Substring]) throws(LabError) {
        guard let name = words.first, Settings.names.contains(String(Keyword.setting(name))) else {
            throw LabError(
                "\"sweep\" needs one of \(Settings.names.joined(separator: ", "))")
        }
        var values: [[Substring]]
        if words.contains("|") {
            values = words.dropFirst().split(separator: "|", omittingEmptySubsequences: false)
                .map(Array.init)
        } else if name == "fault", words.count == 3, words[1] == "all",
            Keyword.fault(words[2]) == "links"
        {
            guard base.members <= 4 else {
                throw LabError("\"all links\" supports at most 4 members; use \"hub\" for 5")
            }
            values = Fault.allLinkMatrices(members: base.members, keyword: String(words[2]))
                .map { $0.split(separator: " ") }
        } else {
            guard name == "trace" || !words.contains(where: { $0.contains("=") }) else {
                throw LabError(
                    "separate values that have options with |, as in: sweep loss off | 1% burst=50ms"
                )
            }
            values = words.dropFirst().map { [$0] }
        }
        guard !values.isEmpty else { throw LabError("\"sweep \(name)\" needs values") }
        try add(
            String(name),
            values.map { ($0.joined(separator: "_"), [[name] + $0]) })
    }

    private mutating func readCase(_ words: [Substring]) throws(LabError) {
        guard let first = words.first, first.hasSuffix(":"), first.count > 1 else {
            throw LabError("a case is written as: case etcd: tick 100ms; clients 3")
        }
        let settings = words.dropFirst().joined(separator: " ").split(separator: ";")
            .map(Self.words).filter { !$0.isEmpty }
        let value = (text: String(first.dropLast()), settings: settings)
        if let index = sweeps.firstIndex(where: { $0.name == "case" }) {
            guard !value.text.contains(","),
                !sweeps[index].values.contains(where: { $0.text == value.text })
            else {
                throw LabError(
                    "a case name must be unique and contain no comma: \"\(value.text)\"")
            }
            sweeps[index].values.append(value)
        } else {
            try add("case", [value])
        }
    }

    private mutating func add(
        _ name: String, _ values: [(text: String, settings: [[Substring]])]
    ) throws(LabError) {
        let setting = Keyword.setting(name[...])
        guard !sweeps.contains(where: { Keyword.setting($0.name[...]) == setting }) else {
            throw LabError("\"\(name)\" is swept twice")
        }
        for value in values where value.text.contains(",") {
            throw LabError("a value cannot contain a comma: \"\(value.text)\"")
        }
        sweeps.append(Sweep(name: name, values: values, line: line))
    }

    private mutating func finish() throws(LabError) -> Experiment {
        var series = [Series(labels: [], settings: base)]
        for sweep in sweeps {
            guard series.count * sweep.values.count <= Self.seriesMax else {
                throw LabError("\(file): more than \(Self.seriesMax) series")
            }
            var next: [Series] = []
            for current in series {
                for value in sweep.values {
                    var settings = current.settings
                    do throws(LabError) {
                        for words in value.settings {
                            try settings.set(words[0], Array(words.dropFirst()))
                        }
                    } catch { throw locatedError(error, sweep.line) }
                    let label = Label(name: sweep.name, value: value.text)
                    next.append(Series(labels: current.labels + [label], settings: settings))
                }
            }
            series = next
        }
        for current in series {
            do throws(LabError) { try current.settings.check() } catch {
                throw LabError("\(file): \(current.name): \(error)")
            }
        }
        experiment.series = series
        experiment.sweeps = sweeps.map(\.name)
        for expectation in experiment.expectations {
            guard !experiment.series(with: expectation.labels).isEmpty else {
                let labels = expectation.labels.map(\.description).joined(separator: " ")
                throw LabError("\(file): no series has \(labels), which an expectation refers to")
            }
            guard case .series(let other) = expectation.value else { continue }
            guard !other.isEmpty, !experiment.series(with: other).isEmpty else {
                let labels = other.map(\.description).joined(separator: " ")
                throw LabError("\(file): no series matches \"as \(labels)\"")
            }
        }
        if experiment.hasCurve {
            guard experiment.sweeps.contains("detector"),
                series.allSatisfy({ $0.settings.warmup > .zero })
            else { throw LabError("\(file): \"curve\" needs \"sweep detector\" and a \"warmup\"") }
            let swept = series.flatMap(\.labels).filter { $0.name == "detector" }.map {
                $0.value.prefix { $0 != ":" }
            }
            if let unknown = experiment.challengers.first(where: { !swept.contains($0[...]) }) {
                throw LabError(
                    "\(file): \"curve\" takes detectors of the sweep without parameters, not \(unknown)"
                )
            }
        } else if experiment.shownColumns.isEmpty {
            experiment.shownColumns = defaultColumns
        }
        try checkSiteNames()
        experiment.shownColumns += experiment.latencyColumns.filter {
            !experiment.shownColumns.contains($0)
        }
        return experiment
    }

    /// Throws if a link or a column names a site that no series has, which is probably a typo.
    private func checkSiteNames() throws(LabError) {
        let sites = experiment.series.map(\.settings.sites)
        let linked = Set(sites.flatMap(\.links).flatMap(\.ends))
        if let unknown = linked.subtracting(sites.flatMap(\.members)).min() {
            throw LabError("\(file): a link names \"\(unknown)\", where \"sites\" places no member")
        }
        for case .writeLatency(let site) in experiment.shownColumns + defaultColumns
        where !experiment.latencyColumns.contains(.writeLatency(site: site)) {
            throw LabError("\(file): no client is in site \"\(site)\", so it has no write latency")
        }
    }

    /// The columns that expectations refer to, or else `led`, which every world measures.
    private var defaultColumns: [Column] {
        var columns: [Column] = []
        for case .column(let column) in experiment.expectations.map(\.subject)
        where !columns.contains(column) {
            columns.append(column)
        }
        return columns.isEmpty ? [.led] : columns
    }
}
