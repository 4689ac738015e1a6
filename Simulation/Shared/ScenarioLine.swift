// ScenarioLine.swift: the syntax that all scenario files share: words, comments, numbers and ranges.
// Belongs here: parsing one line, and errors with line numbers. Never here: keywords (ScenarioParser.swift).

/// An error in a scenario file.
public struct ScenarioError: Error, Equatable, CustomStringConvertible {
    package let file: String
    package let line: Int
    package let text: String

    /// The error in the form `file:line: message`.
    public var description: String { "\(file):\(line): \(text)" }
}

package struct ScenarioLine {
    private let file: String
    private var position = 0
    /// The words of the line, excluding any comment.
    package private(set) var words: [Substring] = []

    /// Creates a placeholder positioned before the file's first line.
    package init(file: String) { self.file = file }

    /// All lines of a text, including empty ones.
    package static func all(of text: String, file: String) -> [ScenarioLine] {
        var line = ScenarioLine(file: file)
        return text.split(omittingEmptySubsequences: false, whereSeparator: \.isNewline).map {
            line.position += 1
            line.words = $0.prefix { $0 != "#" }.split { $0 == " " || $0 == "\t" }
            return line
        }
    }

    package func error(_ text: String) -> ScenarioError {
        ScenarioError(file: file, line: position, text: text)
    }

    package func only(_ words: ArraySlice<Substring>) throws(ScenarioError) -> Substring {
        guard words.count == 1, let word = words.first else {
            throw error("one value is expected here, not \(words.count)")
        }
        return word
    }

    package func range(
        _ text: Substring, _ unit: ScenarioUnit
    ) throws(ScenarioError) -> ClosedRange<UInt64> {
        guard let dots = text.firstRange(of: "..") else {
            let value = try number(text, unit)
            return value...value
        }
        let low = try number(text[..<dots.lowerBound], unit)
        let high = try number(text[dots.upperBound...], unit)
        guard low <= high else { throw error("`\(text)` ends before it begins") }
        return low...high
    }

    package func number(_ text: Substring, _ unit: ScenarioUnit) throws(ScenarioError) -> UInt64 {
        guard let value = unit.value(of: text) else {
            throw error("`\(text)` is not a valid number here: use \(unit.advice)")
        }
        return value
    }
}
