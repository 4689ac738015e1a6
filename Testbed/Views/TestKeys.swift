// TestKeys.swift: the testbed's own keys in the ranges that the program follows, with a new value for each write.
// Belongs here: their names, values and batches. Never here: when they are written (Injector+Views.swift).

import Etcd

final class TestKeys {
    enum Change {
        /// Creates a key; in a range of a single key, writes that key.
        case create(bytes: Int = 20)
        /// Writes the newest key again.
        case update(bytes: Int = 20)
        /// Deletes the oldest key, or the newest.
        case deleteOldest, deleteNewest
    }

    private static let name = Array("testbed-".utf8)
    private static let largeBytes = 100 << 10

    /// The command of `--values`.
    var values: UserCommand?
    /// The keys that exist in each range, oldest first.
    private var keys: [KeyBounds: [Bytes]] = [:]
    private var serial = 0
    private var lastValue: [UInt8] = []
    private let journal: Journal

    init(_ journal: Journal) { self.journal = journal }

    func hasWritten(in range: KeyBounds) -> Bool { keys[range] != nil }

    /// Whether the testbed has made up the name of a key.
    static func isOwn(_ key: Bytes) -> Bool { key.array.contains(name) }

    /// The operations of one transaction, which are recorded as done.
    func operations(_ changes: [Change], in range: KeyBounds) async throws -> [RequestOp] {
        var operations: [RequestOp] = []
        var existing = keys[range] ?? []
        // A transaction may change a key only once.
        var written: Set<Bytes> = []
        for change in range.end == .single ? changes.suffix(1) : changes {
            serial += 1
            switch change {
            case .update(let bytes) where !existing.isEmpty:
                written.insert(existing[existing.count - 1])
                operations.append(try await put(existing[existing.count - 1], bytes: bytes))
            case .create(let bytes), .update(let bytes):
                let prefix = range.start == [0] ? [] : range.start.array
                let key =
                    range.end == .single
                    ? range.start : Bytes(prefix + Self.name + "\(serial)".utf8)
                guard range.contains(key) else { continue }
                existing = existing.filter { $0 != key } + [key]
                written.insert(key)
                operations.append(try await put(key, bytes: bytes))
            case .deleteOldest where existing.first.map(written.contains) == false:
                operations.append(Self.delete(existing.removeFirst()))
            case .deleteNewest where !existing.isEmpty:
                operations.append(Self.delete(existing.removeLast()))
            case .deleteOldest, .deleteNewest: break
            }
        }
        keys[range] = existing
        return operations
    }

    /// The operation that deletes all keys that the testbed has named in a range.
    func deleteAll(in range: KeyBounds) -> [RequestOp] {
        guard let key = keys.removeValue(forKey: range)?.first, range.end != .single else {
            return []
        }
        let prefix = key.array.reversed().drop { $0 != Self.name.last }.reversed()
        let request = DeleteRangeRequest.with {
            $0.key = Bytes(Array(prefix))
            $0.rangeEnd = Bytes(prefix + [0xFF])
        }
        return [.deleteRange(request)]
    }

    /// The value of a key that is created only to test a watch of an empty range.
    func firstValue(of key: Bytes) async throws -> Bytes {
        values == nil ? Administrator.value : Bytes(try await value(of: key, bytes: 20))
    }

    var ranges: [KeyBounds] { Array(keys.keys) }

    private static func delete(_ key: Bytes) -> RequestOp { .deleteRange(.with { $0.key = key }) }

    private func put(_ key: Bytes, bytes: Int) async throws -> RequestOp {
        let value = Bytes(try await value(of: key, bytes: bytes))
        return .put(
            .with {
                $0.key = key
                $0.value = value
            })
    }

    private func value(of key: Bytes, bytes: Int) async throws -> [UInt8] {
        guard let values else {
            let text = Self.name + "\(serial)-".utf8
            return Array((text + repeatElement(UInt8(ascii: "x"), count: bytes)).prefix(bytes))
        }
        let variables = [
            "MARTLET_TESTBED_KEY": String(decoding: key.array, as: UTF8.self),
            "MARTLET_TESTBED_SERIAL": "\(serial)", "MARTLET_TESTBED_SIZE": "\(bytes)",
        ]
        guard let output = try await values.run(adding: variables) else {
            throw TestbedError(values.failure ?? "")
        }
        let value = output.last == UInt8(ascii: "\n") ? output.dropLast() : output
        if bytes > 0, value == lastValue {
            journal.addRemark(
                "--values repeats a value, so a view can hide that it has lost an update.")
        }
        if bytes > Self.largeBytes, value.count < Self.largeBytes {
            journal.addRemark(
                "--values ignores MARTLET_TESTBED_SIZE, so no large value was tested.")
        }
        lastValue = value
        return value
    }
}
