// CommandLineFlags.swift: splits the command line into flags, with Go's syntax.
// Belongs here: -f v, --f v, -f=v, --f=v, booleans without a value. Never here: parsing values (Flag.swift).
// Source: the documentation of Go's flag package.

internal import Etcd

/// The flags of a command line, with their values still unparsed.
struct CommandLineFlags: Equatable {
    /// A flag's name as it was typed, and its value.
    struct Item: Equatable {
        let name: String
        let text: String
    }

    private(set) var items: [Item] = []
    private(set) var wantsHelp = false

    /// Subcommands of etcd's binary that run a proxy instead of a member.
    private static let proxies = ["gateway", "grpc-proxy"]

    /// Splits the arguments, which exclude the program name.
    ///
    /// - Parameter find: looks up a flag by name.
    init(
        _ arguments: [String], named find: (String) -> Flag? = FlagTable.flag(named:)
    ) throws(ConfigurationError) {
        if let word = arguments.first, Self.proxies.contains(word) {
            throw .etcdCommand(name: word)
        }
        var rest = arguments[...]
        while let word = rest.popFirst() {
            // As in Go, "--" ends the flags; etcd accepts no arguments after it.
            if word == "--", rest.isEmpty { break }
            guard word.hasPrefix("-"), word != "-", word != "--" else {
                // Redact the stray argument if it is a URL, or may be part of the previous flag's secret value.
                let before = items.last.flatMap { find($0.name) }
                let isSecret = word.contains("://") || before.map { $0.shown(word) != word } == true
                throw .strayArgument(text: isSecret ? Flag.redacted : word)
            }
            let dashes = word.hasPrefix("--") ? 2 : 1
            let (name, given) = String(word.dropFirst(dashes)).splitOnce(at: "=")
            if name == "help" || name == "h" {
                wantsHelp = true
                continue
            }
            guard let flag = find(name) else {
                let nearest = Spelling.nearest(to: name, among: FlagTable.all.map(\.name))
                throw .unknownFlag(name: name, suggestion: nearest)
            }
            if let given {
                items.append(Item(name: name, text: given))
            } else if flag.value.isBoolean {
                items.append(Item(name: name, text: "true"))
            } else {
                guard let next = rest.popFirst() else { throw .missingValue(flag: name) }
                items.append(Item(name: name, text: next))
            }
        }
    }

    /// The last value given for a flag.
    func text(of name: String) -> String? { items.last { $0.name == name }?.text }
}
