// CommandLineFlags.swift: the words of the command line as flags, in Go's notation. Belongs here:
// -f v, --f v, -f=v, --f=v, booleans without value. Never here: what a value means (Flag.swift).
// Source: the documentation of Go's flag package.

internal import Etcd

/// What a command line asks for, before any value is read.
struct CommandLineFlags: Equatable {
    /// A flag as it was spelt and its text.
    struct Item: Equatable {
        let name: String
        let text: String
    }

    private(set) var items: [Item] = []
    private(set) var wantsHelp = false

    /// The commands of etcd's binary that run no member.
    private static let proxies = ["gateway", "grpc-proxy"]

    /// Splits the words after the program's name.
    ///
    /// - Parameter find: the flag of a name.
    init(
        _ arguments: [String], named find: (String) -> Flag? = FlagTable.flag(named:)
    ) throws(ConfigurationError) {
        if let word = arguments.first, Self.proxies.contains(word) {
            throw .etcdCommand(name: word)
        }
        var rest = arguments[...]
        while let word = rest.popFirst() {
            // As in Go it ends the flags, and etcd takes no other words.
            if word == "--", rest.isEmpty { break }
            guard word.hasPrefix("-"), word != "-", word != "--" else {
                // It may be the value of the flag before it, or the rest of that value.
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
                throw .unknownFlag(name: name, suggestion: FlagTable.suggestion(for: name))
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

    /// The last text given for a flag.
    func text(of name: String) -> String? { items.last { $0.name == name }?.text }
}
