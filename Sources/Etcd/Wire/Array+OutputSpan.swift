// Array+OutputSpan.swift: a method of Swift 6.3 for Swift 6.2, with which Debian cross-compiles for arm64.
// Belongs here: that fallback, which zeroes the new bytes first. Never here: encoding (ProtoWriter.swift).

#if compiler(<6.3)
    extension [UInt8] {
        mutating func append(addingCapacity size: Int, _ body: (inout OutputSpan<UInt8>) -> Void) {
            append(contentsOf: repeatElement(0, count: size))
            let written = withUnsafeMutableBufferPointer { all in
                let added = UnsafeMutableBufferPointer(rebasing: all.suffix(size))
                var span = OutputSpan(buffer: added, initializedCount: 0)
                body(&span)
                return span.finalize(for: added)
            }
            removeLast(size - written)
        }
    }
#endif
