// HistoryOutput.swift: what the output of `martlet history`, `diff` and `undo` has in common.
// Belongs here: --format, and how a key is shown. Never here: what each command says.

internal import Etcd
internal import Offline

/// Text for people, or one JSON document.
struct HistoryOutput {
    static let flag = CommandFlag(
        "format", short: "f", default: "table", "Output format: table or json.")

    let isJSON: Bool

    init(_ flags: CommandFlags) throws(OfflineError) {
        let format = flags.text("format").lowercased()
        guard ["table", "tabular", "json"].contains(format) else {
            throw .usage("--format: \"\(format)\" is not valid: expected table or json")
        }
        isJSON = format == "json"
    }

    /// Prints text for people, which goes to standard error if standard output is for the document.
    func say(_ text: String) {
        if isJSON { Console.warn(text) } else { Console.say(text) }
    }

    /// Prints the document, if one was asked for.
    func finish(_ fields: [(String, JSON)]) throws(OfflineError) {
        guard isJSON, !Console.write(Array((JSON(fields).text + "\n").utf8)) else { return }
        throw .refused("the result cannot be written to standard output")
    }

    /// A word, the key, and what it is to Kubernetes.
    static func line(_ word: String, _ key: Bytes, _ object: KubernetesObject?) -> String {
        let padding = String(repeating: " ", count: max(2, 10 - word.count))
        let title = object.map { "  (\(RowText.line($0.title)))" } ?? ""
        return word + padding + RowText.readable(key, keepsLines: false) + title
    }

    /// The key as text; one that is not UTF-8 is escaped, and also given exactly in `key_base64`.
    static func fields(_ key: Bytes) -> [(String, JSON)] {
        let text = String(decoding: key.array, as: UTF8.self)
        guard !text.utf8.elementsEqual(key.array) else { return [("key", JSON(text))] }
        var base64: [UInt8] = []
        key.withUnsafeBytes { Base64.encode($0, into: &base64) }
        return [
            ("key", JSON(RowText.readable(key, keepsLines: true))),
            ("key_base64", JSON(String(decoding: base64, as: UTF8.self))),
        ]
    }

    /// The key, what it is to Kubernetes, and further fields.
    static func entry(_ key: Bytes, _ object: KubernetesObject?, _ more: [(String, JSON)]) -> JSON {
        guard let object else { return JSON(fields(key) + more + [("object", JSON.null)]) }
        let identity: [(String, JSON)] = [
            ("kind", JSON(object.kind)), ("namespace", JSON(object.namespace)),
            ("name", JSON(object.name)),
        ]
        return JSON(fields(key) + more + [("object", JSON(identity))])
    }
}
