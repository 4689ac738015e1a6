// PrecompressedValues.swift: the executor's side of compressing values in advance.
// Belongs here: finding a put's result, and whether such results are of use. Never here: threads (Precompressor.swift).

internal import Etcd
internal import Storage

/// Confined to the replica loop.
struct PrecompressedValues {
    /// The values of the current request that no put has taken yet, in the order of its puts.
    var waiting: ArraySlice<WaitingValue>?
    /// The number of results that were ready in time.
    private(set) var readyCount = 0
    /// Rises while more than three in four large values become bases.
    private var score = 0
    private static let scoreMax = 32

    /// Whether compressing in advance pays; it is wasted on a value that is then stored plain or as a delta.
    var writesMostlyBases: Bool { score > Self.scoreMax / 2 }

    /// Returns the result for this very value; the puts of a failure branch or of a nested transaction have none.
    mutating func take(_ value: Bytes) -> PreparedBase? {
        guard waiting?.first?.value.isSameSlice(as: value) == true,
            let result = waiting?.popFirst()?.take()
        else { return nil }
        readyCount += 1
        return result
    }

    mutating func stored(byteCount: Int, asBase isBase: Bool) {
        guard byteCount >= KeyWriter.encodedBytesMin else { return }
        score = isBase ? min(score + 1, Self.scoreMax) : max(score - 3, 0)
    }
}
