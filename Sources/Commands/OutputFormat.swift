// OutputFormat.swift: the flag --format of the commands that print text or one JSON document.
// Belongs here: reading the flag, and where each kind of output goes. Never here: what a command says.

internal import Formatting
internal import Offline

/// Text for people, or one JSON document.
struct OutputFormat: Sendable {
    static let flag = CommandFlag(
        "format", short: "f", default: "table", "Output format: table or json.")
    static let text = OutputFormat(isJSON: false)

    let isJSON: Bool

    /// Prints text for people, which goes to standard error if standard output is for the document.
    func printLine(_ text: String) {
        if isJSON { Console.warn(text) } else { Console.printLine(text) }
    }

    /// Prints the document, if one was asked for.
    func finish(_ fields: [(String, JSON)]) throws(CommandError) {
        guard isJSON, !Console.write(Array((JSON(fields).text + "\n").utf8)) else { return }
        throw .refused("the result cannot be written to standard output")
    }
}

extension OutputFormat {
    init(_ flags: CommandFlags) throws(CommandError) {
        let format = flags.text("format").lowercased()
        guard ["table", "tabular", "json"].contains(format) else {
            throw .usage("--format: \"\(format)\" is not valid: expected table or json")
        }
        isJSON = format == "json"
    }
}
