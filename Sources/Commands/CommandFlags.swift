// CommandFlags.swift: a command's arguments: files, its own flags, and flags shared with the server.
// Belongs here: parsing arguments. Never here: what a command does (…Command.swift).
// Source: the documentation of Go's flag package: -f v, --f v, --f=v, booleans without value.

internal import Backup
internal import Etcd
internal import Machine
internal import Member
internal import Offline
internal import Settings

struct CommandFlag: Sendable {
    let name: String
    let short: String?
    /// The spellings of earlier releases, which still work, but which no help text shows.
    let formerNames: [String]
    let isBoolean: Bool
    /// Whether repeating it adds to a comma-separated list; otherwise a second value is refused.
    let isList: Bool
    /// The value that the flag has if it is given without one; nil if it needs a value.
    let impliedText: String?
    let defaultText: String
    let help: String

    init(
        _ name: String, short: String? = nil, formerly formerNames: [String] = [],
        default defaultText: String, isList: Bool = false, implied: String? = nil, help: String
    ) {
        self.formerNames = formerNames
        impliedText = implied
        self.isList = isList
        self.name = name
        self.short = short
        isBoolean = defaultText == "false" || defaultText == "true"
        self.defaultText = defaultText
        self.help = help
    }

    static let yes = CommandFlag(
        "yes", short: "y", default: "false", help: "Do not ask for confirmation.")
}

/// A command's syntax and help text.
struct CommandSpec: Sendable {
    /// The usage line, such as "snapshot restore FILE".
    let usage: String
    /// A few words for the list of commands.
    let purpose: String
    let summary: String
    /// The required number of positional arguments.
    let fileCount: Int
    /// Whether more than `fileCount` positional arguments are allowed.
    var takesMoreFiles = false
    let flags: [CommandFlag]
    /// The server flags that the command also accepts, with the same meaning.
    var shared: [String] = []
    /// The names of flags that only exist for older scripts, and that no help text shows.
    var hidden: [String] = []

    /// The command's name, taken from the start of `usage`.
    var name: String {
        usage.split(separator: " ").prefix { $0.first?.isLowercase == true }.joined(separator: " ")
    }

    /// The flags that define a new store's member and cluster.
    static let clusterFlags = [
        "name", "data-dir", "wal-dir", "initial-cluster", "initial-cluster-token",
        "initial-advertise-peer-urls",
    ]

    var help: String {
        var lines = ["usage: martlet \(usage) [flags]", "", summary, "", "flags:"]
        for flag in flags where !hidden.contains(flag.name) {
            let value = flag.isBoolean ? "" : flag.impliedText == nil ? " VALUE" : " [VALUE]"
            let suffix = flag.defaultText.isEmpty ? "" : " (default \(flag.defaultText))"
            let short = flag.short.map { "-\($0), " } ?? ""
            lines.append("  \(short)--\(flag.name)\(value)\n        \(flag.help)\(suffix)")
        }
        if !shared.isEmpty {
            lines.append("")
            let names = shared.map { "--\($0)" }.joined(separator: " ")
            let isAll = shared.count == FlagTable.all.count
            lines.append("the same as for the server: \(isAll ? "all of its flags" : names)")
        }
        return lines.joined(separator: "\n")
    }

    /// The error for a flag that the command does not have, which suggests the nearest one.
    fileprivate func unknownFlag(_ name: String) -> CommandError {
        let shown = flags.filter { !hidden.contains($0.name) }
        let names = shown.map(\.name) + shared + shown.flatMap(\.formerNames) + ["help"]
        guard let nearest = Spelling.nearest(to: name, among: names) else {
            return .usage("unknown flag --\(name); see martlet \(self.name) --help")
        }
        let current = shown.first { $0.formerNames.contains(nearest) }?.name ?? nearest
        return .usage("unknown flag --\(name); did you mean --\(current)?")
    }
}

struct CommandFlags {
    private(set) var files: [String] = []
    private(set) var wantsHelp = false
    private let spec: CommandSpec
    private var texts: [String: String] = [:]
    /// The flags of the server that were given, each as --name=value.
    private(set) var sharedArguments: [String] = []

    init(_ arguments: [String], spec: CommandSpec) throws(CommandError) {
        self.spec = spec
        var rest = arguments[...]
        while let word = rest.popFirst() {
            guard word.hasPrefix("-"), word != "-" else {
                files.append(word)
                continue
            }
            let (name, given) = String(word.drop { $0 == "-" }).splitOnce(at: "=")
            if name == "help" || name == "h" {
                wantsHelp = true
                continue
            }
            let own =
                spec.flags.first { $0.name == name || $0.short == name }
                ?? spec.flags.first { $0.formerNames.contains(name) }
            let full = own?.name ?? name
            let server = own == nil ? FlagTable.flag(named: name) : nil
            let isShared = server.map { spec.shared.contains($0.name) } ?? false
            guard own != nil || isShared else { throw spec.unknownFlag(name) }
            let text: String
            if let given {
                text = given
            } else if own?.isBoolean == true {
                text = "true"
            } else if let implied = own?.impliedText, rest.first?.hasPrefix("-") ?? true {
                text = implied
            } else if server?.value.isBoolean == true, rest.first.flatMap(FlagValue.boolean) == nil
            {
                text = "true"
            } else {
                guard let next = rest.popFirst() else { throw .usage("--\(name) needs a value") }
                text = next
            }
            if isShared {
                sharedArguments.append("--\(full)=\(text)")
            } else {
                try add(text, to: full, isList: own?.isList == true)
            }
        }
        let isTooMany = files.count > spec.fileCount && !spec.takesMoreFiles
        guard wantsHelp || files.count >= spec.fileCount && !isTooMany else {
            throw .usage("usage: martlet \(spec.usage) [flags]; see --help")
        }
    }

    private mutating func add(_ text: String, to name: String, isList: Bool) throws(CommandError) {
        guard let earlier = texts[name], earlier != text else { return texts[name] = text }
        // The values stay out of the message, because one may be a password.
        guard isList else { throw .usage("--\(name) is given more than once, but takes one value") }
        texts[name] = "\(earlier),\(text)"
    }

    func text(_ name: String) -> String {
        guard let flag = spec.flags.first(where: { $0.name == name }) else {
            preconditionFailure("no flag \(name)")
        }
        return texts[name] ?? flag.defaultText
    }

    /// The positional arguments, without the stray "ago" of an unquoted `--to 10m ago`.
    var operands: [String] {
        let hasAge = ["to", "from", "since"].contains {
            GoDuration.parse(texts[$0] ?? "", allowsDays: true) != nil
        }
        return hasAge ? files.filter { $0 != "ago" } : files
    }

    func isGiven(_ name: String) -> Bool {
        texts[name] != nil || sharedArguments.contains { $0.hasPrefix("--\(name)=") }
    }

    /// These flags, with the value of each given one in `names` under its new name.
    func renaming(_ names: [String: String]) -> CommandFlags {
        var renamed = self
        renamed.texts = Dictionary(texts.map { (names[$0] ?? $0, $1) }) { $1 }
        return renamed
    }

    /// The value of --timeout in milliseconds; nil if it is not given, or if the command has its own, with a default.
    func timeout() throws(CommandError) -> Int? {
        let flag = spec.flags.first { $0.name == "timeout" }
        return flag?.defaultText == "" && isGiven("timeout") ? try timeoutMilliseconds() : nil
    }

    func timeoutMilliseconds() throws(CommandError) -> Int {
        let milliseconds = try duration("timeout").milliseconds
        guard (100...600_000).contains(milliseconds) else {
            throw .usage("--timeout must be between 100ms and 10m")
        }
        return Int(milliseconds)
    }

    /// Throws a usage error with `reason` if any of these flags has a non-default value.
    func refuse(_ names: [String], _ reason: String) throws(CommandError) {
        guard let name = names.first(where: isNonDefault) else { return }
        throw .usage("--\(name) \(reason)")
    }

    /// Warns that each of these flags has no effect, if it has a non-default value.
    func warnIneffective(_ names: [String], _ reason: String) {
        for name in names where isNonDefault(name) {
            Console.warn("martlet: --\(name) has no effect: \(reason)")
        }
    }

    private func isNonDefault(_ name: String) -> Bool {
        guard let flag = spec.flags.first(where: { $0.name == name }) else { return false }
        let text = text(name)
        return flag.isBoolean
            ? FlagValue.boolean(text) != FlagValue.boolean(flag.defaultText)
            : text != flag.defaultText
    }

    func boolean(_ name: String) throws(CommandError) -> Bool {
        guard let value = FlagValue.boolean(text(name)) else {
            throw .usage("--\(name): \"\(text(name))\" is not valid: expected true or false")
        }
        return value
    }

    func duration(_ name: String) throws(CommandError) -> Duration {
        guard let value = GoDuration.parse(text(name), allowsDays: true) else {
            throw .usage(
                "--\(name): \"\(text(name))\" is not valid: expected a duration such as 30s or 5m")
        }
        return value
    }

    /// The time at which a duration flag ends if it starts now, in monotonic nanoseconds.
    func deadline(after name: String) throws(CommandError) -> UInt64 {
        MonotonicClock.nanoseconds + UInt64(max(0, try duration(name).milliseconds)) * 1_000_000
    }

    /// - Parameter unit: what the flag counts, if that is time; it then also takes a duration such as 5s.
    func integer(
        _ name: String, in bounds: ClosedRange<Int64>,
        of unit: (length: Duration, name: String)? = nil
    )
        throws(CommandError)
        -> Int64
    {
        let count = unit.flatMap { GoDuration.count(of: $0.length, in: text(name)) }
        guard let value = count ?? Int64(text(name)), bounds.contains(value) else {
            throw .usage(
                "--\(name): \"\(text(name))\" is not valid: expected a whole number "
                    + "\(unit.map { "of \($0.name) " } ?? "")from \(bounds.lowerBound) to \(bounds.upperBound)"
            )
        }
        return value
    }

    /// Loads the server settings that the command shares, from its flags or else the server's environment variables.
    ///
    /// Prints the variables used, because they decide which files are changed. The variables describe one member, so
    /// all are ignored if --data-dir or --name refers to a different member.
    /// - Returns: the configuration, and the names of the settings given by a flag or a variable.
    func settings() throws(CommandError) -> (configuration: Configuration, given: [String]) {
        let environment = ProcessArguments.environment
        let other = Configuration.flagOfAnotherMember(in: sharedArguments, environment: environment)
        let variables = (spec.shared.filter { !isGiven($0) } + ["config-file"]).map(Flag.variable)
        let ignored = variables.filter { environment[$0]?.isEmpty == false }
        if let other, !ignored.isEmpty {
            Console.warn(
                "martlet: ignoring \(ignored.joined(separator: ", ")), because --\(other) names another member"
            )
        }
        do throws(ConfigurationError) {
            let (configuration, inherited) = try Configuration.load(
                shared: sharedArguments, environment: other == nil ? environment : [:],
                only: spec.shared)
            let labels = spec.shared.compactMap { inherited[$0] }
            if !labels.isEmpty { Console.warn("martlet: using \(labels.joined(separator: ", "))") }
            return (configuration, spec.shared.filter { isGiven($0) || inherited[$0] != nil })
        } catch {
            throw .usage("\(error)")
        }
    }

    func configuration() throws(CommandError) -> Configuration { try settings().configuration }

    /// Parses --bump-revision and --mark-compacted.
    func bump() throws(CommandError) -> RevisionBump {
        let amount = try integer("bump-revision", in: 0...RevisionBump.amountMax)
        // If both are on by default, --bump-revision=0 also turns off --mark-compacted.
        let marksCompacted =
            try boolean("mark-compacted") && (amount > 0 || isGiven("mark-compacted"))
        let bump = RevisionBump(amount: amount, marksCompacted: marksCompacted)
        guard bump.marksCompacted == (bump.amount > 0) else {
            throw .usage(
                "--bump-revision and --mark-compacted must be used together: otherwise clients resume "
                    + "from revisions that now refer to different data")
        }
        return bump
    }

    /// Defines --bump-revision and --mark-compacted; `amount` is 0 if clients cannot have seen newer revisions.
    static func bumpFlags(default amount: Int64) -> [CommandFlag] {
        [
            CommandFlag(
                "bump-revision", default: "\(amount)",
                help:
                    "Amount to add to the revision, so that none is reused. For clients that cache revisions, "
                    + "such as Kubernetes, use \(RevisionBump.advisedAmount)."),
            CommandFlag(
                "mark-compacted", default: "\(amount > 0)",
                help:
                    "Mark all revisions up to the new one as compacted, which makes clients relist."
            ),
        ]
    }
}

extension HistoryPoint {
    /// Reads the value of a flag; nil if the flag is not given and has no default.
    init?(_ flag: String, of flags: CommandFlags) throws(CommandError) {
        guard flags.isGiven(flag) || !flags.text(flag).isEmpty else { return nil }
        try self.init(flags.text(flag), flag: flag, now: WallClock.secondsSince1970)
    }
}

extension ArchiveCatalog {
    static let timelineFlag = CommandFlag(
        "timeline", default: "",
        help:
            "Timeline or chain of the backups to use, as \"martlet backup list\" shows it. Defaults to the newest."
    )
}
