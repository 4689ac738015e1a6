// KeyDifferences.swift: the keys in which two states differ, one at a time.
// Belongs here: merging two ordered streams, and a line for each difference. Never here: where states come from
// (HistorySession.swift).

internal import Etcd
internal import Offline

/// The keys of one state in ascending order: each call returns the next, and nil after the last.
typealias KeyStream = () throws(OfflineError) -> WireKeyValue?

/// A key whose value or lease differs.
struct KeyDifference {
    let key: Bytes
    /// Nil where the key does not exist.
    let earlier: WireKeyValue?
    let later: WireKeyValue?
    /// The earlier object, or else the later one.
    let object: KubernetesObject?

    /// Calls `body` for each difference.
    ///
    /// - Parameter namespace: limits them to a Kubernetes namespace; empty for all.
    static func forEach(
        from earlier: KeyStream, to later: KeyStream, namespace: String,
        _ body: (KeyDifference) throws(OfflineError) -> Void
    ) throws(OfflineError) {
        var (left, right) = (try earlier(), try later())
        while let key = [left?.key, right?.key].compactMap({ $0 }).min() {
            let (old, new) = (left?.key == key ? left : nil, right?.key == key ? right : nil)
            if old != nil { left = try earlier() }
            if new != nil { right = try later() }
            guard old?.value != new?.value || old?.lease != new?.lease else { continue }
            let object = (old ?? new).flatMap { KubernetesObject($0.value) }
            guard namespace.isEmpty || KubernetesObject.key(key, holding: object, isIn: namespace)
            else { continue }
            try body(KeyDifference(key: key, earlier: old, later: new, object: object))
        }
    }

    /// A word, the key, and what it is to Kubernetes.
    func line(_ word: String) -> String {
        let padding = String(repeating: " ", count: max(2, 10 - word.count))
        let title = object.map { "  (\(RowText.line($0.title)))" } ?? ""
        return word + padding + RowText.readable(key, keepsLines: false) + title
    }
}
