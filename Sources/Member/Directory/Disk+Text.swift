// Disk+Text.swift: small text files that are replaced as a whole.
// Belongs here: reading and replacing one. Never here: what the texts mean.

package import Storage

extension Disk {
    /// Reads up to `bytesMax` bytes of a file as text.
    package func text(of path: String, bytesMax: UInt64) throws(DiskError) -> String {
        let file = try open(path, create: false)
        var bytes = [UInt8](repeating: 0, count: Int(min(try file.size(), bytesMax)))
        try file.read(into: &bytes, at: 0)
        return String(decoding: bytes, as: UTF8.self)
    }

    /// Atomically and durably creates or replaces a text file.
    package func replace(_ path: String, with text: String) throws(DiskError) {
        try replace(path, with: Array(text.utf8))
    }

    package func replace(_ path: String, with bytes: [UInt8]) throws(DiskError) {
        let scratch = "\(path).new"
        try remove(scratch)
        let file = try open(scratch, create: true)
        try file.write(bytes, at: 0)
        try file.sync()
        try rename(scratch, to: path)
        try syncDirectory(DataDirectory.parent(of: path))
    }
}
