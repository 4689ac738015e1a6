// KeyOutput.swift: what the output of `martlet history`, `diff` and `undo` has in common.
// Belongs here: how a key is shown. Never here: what each command says.

internal import Etcd
internal import Formatting

/// Shows keys in lines and in JSON documents.
enum KeyOutput {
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
