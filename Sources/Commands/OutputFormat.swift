// OutputFormat.swift: the flag --format of the commands that print text or one JSON document.
// Belongs here: parsing the flag, choosing stdout or stderr. Never here: the output of a command.

internal import Formatting
internal import Offline

/// Human-readable text, or one JSON document.
struct OutputFormat: Sendable {
    static let flag = CommandFlag(
        "format", short: "f", default: "table", help: "Output format: table or json.")
    static let text = OutputFormat(isJSON: false)

    let isJSON: Bool

    /// Prints a human-readable line, to standard error if standard output is reserved for JSON.
    func printLine(_ text: String) {
        if isJSON { Console.warn(text) } else { Console.printLine(text) }
    }

    /// Prints the JSON document; does nothing in text mode.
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
