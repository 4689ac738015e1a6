// Legibility.swift: rules against code that is packed to save lines.
// Belongs here: assignments and parameter labels. Never here: the limits on length (Rules.swift).

import Foundation

enum Legibility {
    /// Refuses `(a, b) = (x, y)`.
    ///
    /// A swap can use `swap`, and a function may still return a tuple.
    static func oneAssignment(_ file: SourceFile) -> [String] {
        guard file.path.hasSuffix(".swift") else { return [] }
        return file.code.indices.filter { assignsTuple(file.code[$0]) }.map {
            "\(file.place($0)): several assignments in one statement"
        }
    }

    /// Of an initializer's parameters, at most one has no label.
    ///
    /// Public ones must keep their spelling.
    static func labels(_ file: SourceFile) -> [String] {
        guard file.path.hasSuffix(".swift"), file.path.hasPrefix("Sources/") else { return [] }
        return file.code.indices.filter { index in
            let line = file.code[index]
            guard let keyword = line.range(of: " init"), !line.contains("public "),
                let next = line[keyword.upperBound...].first, "(?<".contains(next)
            else { return false }
            let text = file.code[index...].prefix(16).joined(separator: " ")
            let parameters = elements(of: text.drop { $0 != "(" }).list
            return parameters.count { $0.drop { $0 == " " }.hasPrefix("_ ") } > 1
        }.map { "\(file.place($0)): several parameters without a label" }
    }

    private static func assignsTuple(_ line: Substring) -> Bool {
        guard let sign = line.range(of: ") = (") ?? line.range(of: ") = try (") else {
            return false
        }
        // The tuple may be the type of one variable, or the pattern of a case.
        let target = line[..<sign.lowerBound]
        guard target.contains(","), !target.contains(/\b(let|var) \w+: \(|\bcase [^:]*$/) else {
            return false
        }
        let value = elements(of: line[line.index(before: sign.upperBound)...])
        return value.list.count > 1 || !value.isClosed
    }

    /// Splits the parenthesized list with which `text` begins at its commas.
    private static func elements(of text: Substring) -> (list: [String], isClosed: Bool) {
        var list = [""]
        var depth = 0
        for character in text.dropFirst() {
            if "([{".contains(character) { depth += 1 }
            if ")]}".contains(character) { depth -= 1 }
            if depth < 0 { return (list, true) }
            if character == ",", depth == 0 {
                list.append("")
            } else {
                list[list.count - 1].append(character)
            }
        }
        return (list, false)
    }
}
