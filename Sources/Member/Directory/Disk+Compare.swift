// Disk+Compare.swift: compares two files.
// Belongs here: reading them in chunks. Never here: what a difference means (LogDirectory.swift).

internal import Glibc
internal import Storage

extension Disk {
    func haveSameContent(_ first: String, _ second: String) throws(DiskError) -> Bool {
        let left = try open(first, create: false)
        let right = try open(second, create: false)
        let size = try left.size()
        let chunkBytes = 1 << 20
        guard try right.size() == size else { return false }
        let buffer = UnsafeMutableRawBufferPointer.allocate(byteCount: 2 * chunkBytes, alignment: 8)
        defer { buffer.deallocate() }
        for offset in stride(from: 0, to: size, by: chunkBytes) {
            let count = Int(min(size - offset, UInt64(chunkBytes)))
            let lower = buffer.prefix(count)
            let upper = buffer.suffix(count)
            guard try left.read(into: .init(rebasing: lower), at: offset) == count,
                try right.read(into: .init(rebasing: upper), at: offset) == count,
                let start = buffer.baseAddress, memcmp(start, start + upper.startIndex, count) == 0
            else { return false }
        }
        return true
    }
}
