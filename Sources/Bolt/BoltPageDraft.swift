// BoltPageDraft.swift: a branch or leaf that is being filled, or of which only the size is counted.
// Belongs here: elements, and when they fill a page. Never here: numbers of pages, trees (BoltWriter.swift).
// Source: BoltFormat.swift. Both passes of a writer ask the same two rules: `hasSpace` and `byteCount`.

/// What goes into one page, or into one with pages behind it.
struct BoltPageDraft {
    /// A page below a branch, with the least key in it.
    struct Child {
        var number: UInt64
        var keyBytes: Int
        /// Empty while only sizes are counted.
        var key: [UInt8]
    }

    private struct Element {
        /// Where its bytes begin behind the table.
        var offset: UInt32
        var keyBytes: UInt32
        /// Of a leaf.
        var valueBytes: UInt32 = 0
        var flags: UInt32 = 0
        /// Of a branch.
        var child: UInt64 = 0
    }

    private let isSizing: Bool
    private(set) var count = 0
    private(set) var firstKeyBytes = 0
    private var dataBytes = 0
    /// Both are empty while only sizes are counted.
    private var elements: [Element] = []
    private var data: [UInt8] = []
    /// The last one of a branch.
    private var lastChild: Child?

    /// - Parameter isSizing: whether only sizes are counted.
    init(isSizing: Bool) {
        self.isSizing = isSizing
    }

    /// The page with its head.
    var byteCount: Int {
        BoltFormat.headerBytes + count * BoltFormat.elementBytes + dataBytes
    }

    /// Whether another element with so many bytes fits into the page.
    func hasSpace(for bytes: Int) -> Bool {
        byteCount + BoltFormat.elementBytes + bytes <= BoltWriter.pageSize
    }

    /// Empty while only sizes are counted.
    var firstKey: [UInt8] { Array(data.prefix(firstKeyBytes)) }

    mutating func count(keyBytes: Int, dataBytes: Int) {
        if count == 0 { firstKeyBytes = keyBytes }
        count += 1
        self.dataBytes += dataBytes
    }

    mutating func append(
        _ key: UnsafeRawBufferPointer, _ value: UnsafeRawBufferPointer, flags: UInt32
    ) {
        elements.append(
            Element(
                offset: UInt32(dataBytes), keyBytes: UInt32(key.count),
                valueBytes: UInt32(value.count), flags: flags))
        // As bytes that are bound they are copied in one go.
        data.append(contentsOf: key.assumingMemoryBound(to: UInt8.self))
        data.append(contentsOf: value.assumingMemoryBound(to: UInt8.self))
        count(keyBytes: key.count, dataBytes: key.count + value.count)
    }

    mutating func append(_ child: Child) {
        if !isSizing {
            elements.append(
                Element(
                    offset: UInt32(dataBytes), keyBytes: UInt32(child.keyBytes),
                    child: child.number))
            data += child.key
        }
        lastChild = child
        count(keyBytes: child.keyBytes, dataBytes: child.keyBytes)
    }

    /// Takes back the child that was appended last; once after each.
    mutating func removeLastChild() -> Child {
        guard let child = lastChild else { preconditionFailure("there is no child to remove") }
        lastChild = nil
        count -= 1
        dataBytes -= child.keyBytes
        if !isSizing {
            elements.removeLast()
            data.removeLast(child.keyBytes)
        }
        return child
    }

    mutating func removeAll() {
        count = 0
        dataBytes = 0
        lastChild = nil
        elements.removeAll(keepingCapacity: true)
        data.removeAll(keepingCapacity: true)
    }

    /// Writes the table and the bytes behind it.
    func appendContent(to output: inout [UInt8], isLeaf: Bool) {
        let tableBytes = elements.count * BoltFormat.elementBytes
        withUnsafeTemporaryAllocation(byteCount: tableBytes, alignment: 8) { table in
            for (position, element) in elements.enumerated() {
                let start = position * BoltFormat.elementBytes
                // Positions count from the element itself.
                let offset = UInt32(tableBytes - start) + element.offset
                if isLeaf {
                    table.storeBolt(element.flags, at: start)
                    table.storeBolt(offset, at: start + 4)
                    table.storeBolt(element.keyBytes, at: start + 8)
                    table.storeBolt(element.valueBytes, at: start + 12)
                } else {
                    table.storeBolt(offset, at: start)
                    table.storeBolt(element.keyBytes, at: start + 4)
                    table.storeBolt(element.child, at: start + 8)
                }
            }
            output.append(contentsOf: table.assumingMemoryBound(to: UInt8.self))
        }
        output += data
    }
}

extension UnsafeMutableRawBufferPointer {
    @inline(__always)
    fileprivate func storeBolt<Number: FixedWidthInteger & BitwiseCopyable>(
        _ value: Number, at offset: Int
    ) {
        storeBytes(of: value.littleEndian, toByteOffset: offset, as: Number.self)
    }
}
