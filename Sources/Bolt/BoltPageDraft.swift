// BoltPageDraft.swift: a branch or leaf page under construction; the sizing pass tracks only its size.
// Belongs here: elements, and when a page is full. Never here: page numbers, trees (BoltWriter.swift).
// Source: BoltFormat.swift. Both passes of the writer use `hasSpace` and `byteCount`, so their layouts agree.

/// The contents of one page, including any overflow pages.
struct BoltPageDraft {
    /// A child page of a branch, with its smallest key.
    struct Child {
        var number: UInt64
        var keyBytes: Int
        /// Empty in the sizing pass.
        var key: [UInt8]
    }

    private struct Element {
        /// The offset of the element's data from the end of the element table.
        var offset: UInt32
        var keyBytes: UInt32
        /// Used only in leaf pages.
        var valueBytes: UInt32 = 0
        var flags: UInt32 = 0
        /// Used only in branch pages.
        var child: UInt64 = 0
    }

    private let isSizing: Bool
    private(set) var count = 0
    private(set) var firstKeyBytes = 0
    private var dataBytes = 0
    /// `elements` and `data` stay empty in the sizing pass.
    private var elements: [Element] = []
    private var data: [UInt8] = []
    private var lastChild: Child?

    /// - Parameter isSizing: whether to track only sizes, as in the writer's first pass.
    init(isSizing: Bool) {
        self.isSizing = isSizing
    }

    /// The encoded size, including the page header.
    var byteCount: Int {
        BoltFormat.headerBytes + count * BoltFormat.elementBytes + dataBytes
    }

    /// Whether another element with `bytes` of data fits in the page.
    func hasSpace(for bytes: Int) -> Bool {
        byteCount + BoltFormat.elementBytes + bytes <= BoltWriter.pageSize
    }

    /// Empty in the sizing pass.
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
        // Binding the buffers to UInt8 lets `append` use a bulk copy.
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

    /// Removes the most recently appended child; valid at most once per append.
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

    /// Appends the element table, followed by the keys and values.
    func appendContent(to output: inout [UInt8], isLeaf: Bool) {
        let tableBytes = elements.count * BoltFormat.elementBytes
        withUnsafeTemporaryAllocation(byteCount: tableBytes, alignment: 8) { table in
            for (position, element) in elements.enumerated() {
                let start = position * BoltFormat.elementBytes
                // bbolt's offsets are relative to the element itself.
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
