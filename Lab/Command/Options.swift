// Options.swift: the flags of `martlet-lab`.
// Belongs here: reading them. Never here: acting on them (LabRun.swift).

/// What was asked for.
struct Options {
    /// The experiment's file; nil if help is wanted.
    var file: String?
    /// Trials in each series; as the file has it if nil.
    var trials: Int?
    /// The seeds of the trials; from 1 on if nil.
    var seeds: ClosedRange<UInt64>?
    /// Folders with results to put together in place of running trials.
    var mergeFolders: [String] = []
    /// The one trial to look at.
    var tracedTrial: (labels: [Label], seed: UInt64)?
    /// Series that are run; all if empty.
    var only: [Label] = []
    /// What runs the trials in place of what the file says.
    var world: WorldKind?
    /// Another call of the lab wants the trials alone: no figures, and nothing is expected.
    var isSubprocess = false
    /// Where the results go; a folder named after the experiment if nil.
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
