// ScratchFile.swift: a temporary file for one command.
// Belongs here: creating and writing it, converting it for reading. Never here: formats.
// The file is unlinked as soon as it is open, so that a crash leaves nothing behind; `keepsName` defers the unlink.

internal import Glibc
internal import Member

/// A temporary file being written; confined to one thread.
package final class ScratchFile {
    /// The `siblingPath` for commands that have no output file.
    package static let systemSiblingPath = "/var/tmp/martlet"
    /// The space that a server's temporary files leave to its WAL, which may be on the same disk.
    static let reserveBytes: UInt64 = 256 << 20

    /// The name of the input that is written to this file, for error messages.
    private let source: String
    private let descriptor: Int32
    /// Nil if the file is already unlinked.
    private let name: String?
    private var isHandedOff = false

    /// - Parameters:
    ///   - siblingPath: the file is created next to this path, unless TMPDIR is set.
    ///   - keepsName: true to defer the unlink, so that a reader can reopen the file by name.
    package init(
        for source: String, beside siblingPath: String, keepsName: Bool = false
    ) throws(CommandError) {
        let (descriptor, name) = try Self.create(for: source, beside: siblingPath)
        if !keepsName { unlink(name) }
        self.source = source
        self.descriptor = descriptor
        self.name = keepsName ? name : nil
    }

    deinit {
        guard !isHandedOff else { return }
        close(descriptor)
        if let name { unlink(name) }
    }

    /// Creates a file in TMPDIR if set; otherwise next to `siblingPath` or, failing that, in `systemFolders`.
    package static func create(
        for source: String, beside siblingPath: String, stem: String = ".martlet"
    ) throws(CommandError) -> (descriptor: Int32, name: String) {
        let folders =
            environmentValue("TMPDIR").map { [$0] } ?? [DataDirectory.parent(of: siblingPath)]
            + systemFolders
        var reason = ""
        for folder in folders {
            var name = Array("\(folder)/\(stem)-XXXXXX".utf8CString)
            let descriptor = mkstemp(&name)
            guard descriptor < 0 else {
                return (
                    descriptor,
                    String(decoding: name.dropLast().map(UInt8.init(bitPattern:)), as: UTF8.self)
                )
            }
            reason = String(cString: strerror(errno))
        }
        throw .refused(
            "cannot create a temporary file for \(source) (\(reason)): set TMPDIR to a directory with enough free space"
        )
    }

    /// The last fallback is the data volume, which may be the only writable location in a container.
    private static var systemFolders: [String] {
        ["/var/tmp", "/tmp"]
            + (environmentValue("ETCD_DATA_DIR").map { [DataDirectory.parent(of: $0)] } ?? [])
    }

    private static func environmentValue(_ name: String) -> String? {
        getenv(name).map { String(cString: $0) }.flatMap { $0.isEmpty ? nil : $0 }
    }

    package func write(_ bytes: UnsafeRawBufferPointer, at offset: UInt64) throws(CommandError) {
        guard let position = off_t(exactly: offset) else {
            throw .corrupt(file: source, reason: "it puts a page at offset \(offset)")
        }
        var done = 0
        while done < bytes.count {
            let count = pwrite(
                descriptor, bytes.baseAddress.map { $0 + done }, bytes.count - done, position + done
            )
            guard count > 0 || errno == EINTR else {
                throw .refused(
                    "\(source) cannot be stored: \(String(cString: strerror(errno))). Set TMPDIR to a directory "
                        + "with enough free space")
            }
            done += max(0, count)
        }
    }

    package func write(_ bytes: [UInt8], at offset: UInt64) throws(CommandError) {
        try bytes.withUnsafeBytes { buffer in
            Result { () throws(CommandError) in try write(buffer, at: offset) }
        }.get()
    }

    /// The free space of the file's volume; nil if it is unknown.
    var freeBytes: UInt64? {
        var volume = statvfs()
        return fstatvfs(descriptor, &volume) == 0
            ? UInt64(volume.f_bavail) * UInt64(volume.f_frsize) : nil
    }

    /// Opens the current contents for reading while writing continues.
    func reader() throws(CommandError) -> InputFile {
        try InputFile(dup(descriptor), of: source, reopeningPath: source)
    }

    /// Stops writing and transfers the descriptor to an `InputFile`.
    package consuming func intoInputFile() throws(CommandError) -> InputFile {
        isHandedOff = true
        return try InputFile(descriptor, of: source, reopeningPath: name ?? source)
    }
}
