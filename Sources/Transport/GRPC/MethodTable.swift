// MethodTable.swift: looks up the method for a `:path` without allocating a string.
// Belongs here: the lookup. Never here: the status for an unknown path (UnknownMethod.swift).
// The table uses open addressing and is at most a quarter full. The hash covers the length and the last 8 bytes, where
// the paths of one service differ. All paths share one array, so a lookup causes no per-path reference counting.

internal import Calls

/// The methods of a server, by path.
package final class MethodTable: Sendable {
    private struct Slot {
        var offset = 0
        var count = 0
        /// The method's index in the server's list; -1 in an empty slot.
        var index = -1
    }

    /// The table of a listener without gRPC.
    static let empty = MethodTable([])

    let kinds: [RPCKind]
    let areLongLived: [Bool]
    let areDiagnostic: [Bool]
    /// The service names, so that errors can distinguish an unknown service from an unknown method.
    let services: Set<String>
    private let slots: [Slot]
    private let mask: Int
    private let paths: [UInt8]

    init(_ methods: [RPCMethod]) {
        var capacity = 16
        while capacity < methods.count * 4 { capacity *= 2 }
        var slots = [Slot](repeating: Slot(), count: capacity)
        var paths: [UInt8] = []
        var seen: Set<String> = []
        for (index, method) in methods.enumerated() {
            precondition(seen.insert(method.path).inserted, "\(method.path) is registered twice")
            let path = Array(method.path.utf8)
            var position = path.withUnsafeBytes { Self.hash($0) } & (capacity - 1)
            while slots[position].index >= 0 { position = (position + 1) & (capacity - 1) }
            slots[position] = Slot(offset: paths.count, count: path.count, index: index)
            paths += path
        }
        self.kinds = methods.map(\.kind)
        self.areLongLived = methods.map(\.isLongLived)
        self.areDiagnostic = methods.map(\.isDiagnostic)
        self.services = Set(
            methods.compactMap { method in
                method.path.lastIndex(of: "/").map { String(method.path[..<$0].dropFirst()) }
            })
        self.slots = slots
        self.mask = capacity - 1
        self.paths = paths
    }

    func find(_ path: UnsafeRawBufferPointer) -> Int? {
        var position = Self.hash(path) & mask
        return paths.withUnsafeBytes { paths in
            while slots[position].index >= 0 {
                let slot = slots[position]
                let known = UnsafeRawBufferPointer(
                    rebasing: paths[slot.offset..<slot.offset + slot.count])
                if equalBytes(known, path) { return slot.index }
                position = (position + 1) & mask
            }
            return nil
        }
    }

    private static func hash(_ path: UnsafeRawBufferPointer) -> Int {
        var tail: UInt64 = 0
        if path.count >= 8 {
            tail = path.loadUnaligned(fromByteOffset: path.count - 8, as: UInt64.self)
        } else {
            for byte in path { tail = tail << 8 | UInt64(byte) }
        }
        let mixed = (tail ^ UInt64(path.count)) &* 0x9E37_79B9_7F4A_7C15
        return Int(truncatingIfNeeded: mixed >> 33)
    }
}
