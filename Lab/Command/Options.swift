// Options.swift: the flags of `martlet-lab`.
// Belongs here: parsing the flags. Never here: acting on them (LabRun.swift).

/// The parsed command line.
struct Options {
    /// The path of the experiment file; nil if --help was given.
    var file: String?
    /// Trials per series; nil to use the experiment's count.
    var trials: Int?
    /// The seeds of the trials; nil to count from 1.
    var seeds: ClosedRange<UInt64>?
    /// Result directories to merge instead of running trials.
    var mergeFolders: [String] = []
    /// The trial that --show traces step by step.
    var tracedTrial: (labels: [Label], seed: UInt64)?
    /// Labels that select the series to run; empty selects all.
    var only: [Label] = []
    /// Overrides the world of every series.
    var world: WorldKind?
    /// Set when a parent lab process needs only the trials; skips the summary, plots and expectations.
    var isSubprocess = false
    /// The output directory; nil for a directory named after the experiment.
    var output: String?

    static let help = """
        Usage: martlet-lab EXPERIMENT.txt [FLAGS]
        Runs a failover experiment and reports the results.
          --trials N             Run N trials per series, with seeds 1 to N.
          --seeds 1..500         Run the trials with these seeds.
          --only LABELS          Run only the series with these labels, such as timeout=150ms+5ms.
          --world WORLD          Override the file's world: core, server or processes.
          --out DIR              Write the results to DIR (default: EXPERIMENT.lab).
          --merge DIR...         Merge the results of earlier runs instead of running trials.
          --show LABELS,seed=N   Trace one trial step by step.
        The results are trials.csv, summary.txt and figure.svg.
        Exit status: 0 if all expectations are met, 1 if not, 2 if the experiment cannot be run.
        Documentation/internals/Lab.md describes the format of experiment files.
        """

    init(_ arguments: [String]) throws(LabError) {
        var rest = arguments[...]
        while let word = rest.popFirst() {
            switch word {
            case "--help", "-h": return
            case "--trials":
                guard let count = Int(try Self.value(word, &rest)), count > 0 else {
                    throw LabError("--trials needs a number above 0")
                }
                trials = count
            case "--seeds": seeds = try Self.range(try Self.value(word, &rest))
            case "--out": output = try Self.value(word, &rest)
            case "--only": only = try Self.labels(try Self.value(word, &rest))
            case "--world":
                let name = try Self.value(word, &rest)
                guard let kind = WorldKind(rawValue: name) else {
                    throw LabError("unknown world \"\(name)\"; use core, server or processes")
                }
                world = kind
            case "--merge":
                let folders = rest.prefix { !$0.hasPrefix("--") }
                guard !folders.isEmpty else { throw LabError("--merge needs directories") }
                mergeFolders += folders
                rest = rest.dropFirst(folders.count)
            case "--part": isSubprocess = true
            case "--show": try parseTracedTrial(try Self.value(word, &rest))
            case _ where word.hasPrefix("-"):
                throw LabError("unknown flag \(word); see --help")
            default:
                guard file == nil else {
                    throw LabError("unexpected argument \(word); give only one experiment file")
                }
                file = word
            }
        }
        guard file != nil else { throw LabError("no experiment file given; see --help") }
    }

    private static func value(
        _ flag: String, _ rest: inout ArraySlice<String>
    ) throws(LabError) -> String {
        guard let value = rest.popFirst() else { throw LabError("\(flag) needs a value") }
        return value
    }

    private static func range(_ text: String) throws(LabError) -> ClosedRange<UInt64> {
        if let dots = text.firstRange(of: ".."),
            let first = UInt64(text[..<dots.lowerBound]),
            let last = UInt64(text[dots.upperBound...]), first <= last
        {
            return first...last
        }
        if let seed = UInt64(text) { return seed...seed }
        throw LabError("--seeds needs a range such as 1..500, not \"\(text)\"")
    }

    private static func labels(_ text: String) throws(LabError) -> [Label] {
        var labels: [Label] = []
        for part in text.split(whereSeparator: { $0 == "," || $0 == " " }) {
            guard let label = Label(part) else {
                throw LabError("\"\(part)\" is not a label such as timeout=150ms+5ms")
            }
            labels.append(label)
        }
        return labels
    }

    private mutating func parseTracedTrial(_ text: String) throws(LabError) {
        var labels = try Self.labels(text)
        guard let index = labels.firstIndex(where: { $0.name == "seed" }),
            let seed = UInt64(labels.remove(at: index).value)
        else { throw LabError("--show needs a seed, as in timeout=150ms+5ms,seed=17") }
        tracedTrial = (labels, seed)
    }
}
