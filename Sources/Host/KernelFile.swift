// KernelFile.swift: reads the small text files of /proc and /sys.
// Belongs here: reading. Never here: parsing them.

internal import Glibc

package enum KernelFile {
    /// Reads a kernel file, whose size is not known in advance; empty if the file is unreadable.
    package static func text(of path: String) -> String {
        let descriptor = open(path, O_RDONLY | O_CLOEXEC)
        guard descriptor >= 0 else { return "" }
        defer { close(descriptor) }
        var bytes: [UInt8] = []
        withUnsafeTemporaryAllocation(of: UInt8.self, capacity: 4096) { buffer in
            while bytes.count < 1 << 20 {
                let count = read(descriptor, buffer.baseAddress, buffer.count)
                guard count > 0 else { break }
                bytes += buffer[..<count]
            }
        }
        return String(decoding: bytes, as: UTF8.self)
    }
}
