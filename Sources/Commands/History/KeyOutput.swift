// KeyOutput.swift: what the output of `martlet history`, `diff` and `undo` has in common.
// Belongs here: formatting keys. Never here: the rest of each command's output.

internal import Etcd
internal import Formatting

enum KeyOutput {
    /// Formats a line with an action word, the key, and the title of its Kubernetes object, if any.
    static func line(_ word: String, _ key: Bytes, _ object: KubernetesObject?) -> String {
        let padding = String(repeating: " ", count: max(2, 10 - word.count))
        let title = object.map { "  (\(RowText.line($0.title)))" } ?? ""
        return word + padding + RowText.readable(key, keepsLines: false) + title
    }

    /// The JSON fields for a key; a key that is not UTF-8 is escaped, and also given exactly in `key_base64`.
    static func fields(_ key: Bytes) -> [(String, JSON)] {
        let text = String(decoding: key.array, as: UTF8.self)
        guard !text.utf8.elementsEqual(key.array) else { return [("key", JSON(text))] }
        return [
            ("key", JSON(RowText.readable(key, keepsLines: true))),
            ("key_base64", JSON(Base64.text(key.array))),
        ]
    }

    /// A JSON object with the key, the fields in `more`, and the identity of the key's Kubernetes object.
    static func entry(_ key: Bytes, _ object: KubernetesObject?, _ more: [(String, JSON)]) -> JSON {
        guard let object else { return JSON(fields(key) + more + [("object", JSON.null)]) }
        let identity: [(String, JSON)] = [
            ("kind", JSON(object.kind)), ("namespace", JSON(object.namespace)),
            ("name", JSON(object.name)),
        ]
        return JSON(fields(key) + more + [("object", JSON(identity))])
    }
}
