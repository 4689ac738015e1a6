// KeyDifferences.swift: the keys in which two states differ, one at a time.
// Belongs here: merging two ordered streams. Never here: where states come from (HistorySession.swift).

internal import Etcd
internal import Offline

/// The keys of one state in ascending order: each call returns the next, and nil after the last.
typealias KeyStream = () throws(CommandError) -> WireKeyValue?

/// A key whose value or lease differs.
struct KeyDifference {
    let key: Bytes
    /// Nil if the key does not exist in that state; likewise for `later`.
    let earlier: WireKeyValue?
    let later: WireKeyValue?
    /// The Kubernetes metadata of the earlier value, or of the later value if the key is new.
    let object: KubernetesObject?

    /// Returns nil if value and lease are both unchanged.
    init?(key: Bytes, earlier: WireKeyValue?, later: WireKeyValue?) {
        guard earlier?.value != later?.value || earlier?.lease != later?.lease else { return nil }
        self.key = key
        self.earlier = earlier
        self.later = later
        object = (earlier ?? later).flatMap { KubernetesObject($0.value) }
    }

    /// Calls `body` for each difference.
    ///
    /// - Parameters:
    ///   - namespace: restricts the differences to a Kubernetes namespace; empty for all.
    ///   - planner: receives the value of each key that does not differ, in any namespace.
    static func forEach(
        from earlier: KeyStream, to later: KeyStream, namespace: String,
        planner: UndoPlanner? = nil,
        _ body: (KeyDifference) throws(CommandError) -> Void
    ) throws(CommandError) {
        var left = try earlier()
        var right = try later()
        while let key = [left?.key, right?.key].compactMap({ $0 }).min() {
            let old = left?.key == key ? left : nil
            let new = right?.key == key ? right : nil
            if old != nil { left = try earlier() }
            if new != nil { right = try later() }
            guard let difference = KeyDifference(key: key, earlier: old, later: new) else {
                if let new { try planner?.addUnchanged(new.value) }
                continue
            }
            guard
                namespace.isEmpty
                    || KubernetesObject.key(key, holding: difference.object, isIn: namespace)
            else { continue }
            try body(difference)
        }
    }
}
