// ValueSupport.swift: values like Kubernetes objects, and a store in format 2.
// Belongs here: what the tests of encoded values share. Never here: expectations.

import Storage

/// Values of different kinds, each the same for the same arguments.
enum SampleValue {
    private static func bytes(_ count: Int, seed: Int, _ map: (UInt64) -> UInt8) -> [UInt8] {
        var state = UInt64(seed) &* 0x9e37_79b9_7f4a_7c15 &+ 1
        return (0..<count).map { _ in
            state = state &* 6_364_136_223_846_793_005 &+ 1_442_695_040_888_963_407
            return map(state >> 40)
        }
    }

    /// As if encrypted.
    static func random(_ count: Int, seed: Int) -> [UInt8] {
        bytes(count, seed: seed) { UInt8(truncatingIfNeeded: $0) }
    }

    /// Text that LZ4 cannot shorten, like base64.
    static func dense(_ count: Int, seed: Int) -> [UInt8] {
        bytes(count, seed: seed) { 48 + UInt8($0 % 64) }
    }

    /// Text that LZ4 halves, and whose versions differ in three short places.
    static func object(_ count: Int, seed: Int, version: Int = 0) -> [UInt8] {
        var value = dense(count, seed: seed)
        for index in value.indices where index % 64 < 32 { value[index] = 97 + UInt8(index % 16) }
        for place in 1...3 where count >= 64 {
            let start = count * place / 4
            value.replaceSubrange(start..<start + 8, with: dense(8, seed: version * 4 + place))
        }
        return value
    }
}

extension MVCCStore {
    /// An empty store in format 2.
    static func encoding() throws(StorageError) -> MVCCStore {
        let store = try MVCCStore()
        try FormatConverter(keys: store.writer).change(to: .encodedValues)
        return store
    }

    /// Stores a value in a request of its own.
    func write(_ key: [UInt8], _ value: [UInt8]) throws(StorageError) {
        try put(key, value)
        writer.finishRequest()
    }

    func value(of key: [UInt8]) throws(StorageError) -> [UInt8]? {
        try key.withBytes { (key) throws(StorageError) in
            try reader.withLiveKey(key) { _, value in Array(value) }
        }
    }

    func count(_ rows: String) throws(StorageError) -> Int64 {
        try connection.integer("SELECT count(*) FROM \(rows)") ?? -1
    }

    func compact(to revision: Int64, limit: Int = 1000) throws(StorageError) {
        try compactor.begin(at: revision)
        while try compactor.step(limit: limit) {}
    }
}

extension KeyReader {
    /// Every change that is stored.
    func history() throws(StorageError) -> [ModelChange] {
        let cursor = try ChangeCursor(reader: self, from: PackedRevision(main: 0))
        var changes: [ModelChange] = []
        while try cursor.next() {
            changes.append(
                ModelChange(
                    key: Array(cursor.key), value: Array(try cursor.value()), record: cursor.record)
            )
        }
        return changes
    }
}
