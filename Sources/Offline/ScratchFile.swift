// ScratchFile.swift: a file for the time of one command.
// Belongs here: making, writing, handing it on for reading. Never here: formats.
// It loses its name as soon as it is open: whatever ends the process, nothing is left behind. Where SQLite needs the
// name, it goes a little later.

internal import Glibc
internal import Member

/// A file under construction; confined to its thread.
package final class ScratchFile {
    /// The place of commands that have no output file to put it beside.
    package static let systemSiblingPath = "/var/tmp/martlet"

    /// What is unpacked into it, for messages.
    private let source: String
    private let descriptor: Int32
    /// Nil if it has none any more.
    private let name: String?
    private var isHandedOff = false

    /// - Parameters:
    ///   - place: beside which it lies, unless TMPDIR says another folder.
    ///   - keepsName: whether it can be opened by its name once it is read, until that is dropped.
    init(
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

    /// A new file: in TMPDIR if that is set, else beside `place` or where the system keeps such files.
    package static func create(
        for source: String, beside siblingPath: String, stem: String = ".martlet"
    ) throws(CommandError) -> (descriptor: Int32, name: String) {
        let folders =
            environmentValue("TMPDIR").map { [$0] } ?? [DataDirectory.parent(of: siblingPath)] + systemFolders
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

    /// The last is the data volume, which is all that a container with a read-only root file system may have.
    private static var systemFolders: [String] {
        ["/var/tmp", "/tmp"]
            + (environmentValue("ETCD_DATA_DIR").map { [DataDirectory.parent(of: $0)] } ?? [])
    }

    private static func environmentValue(_ name: String) -> String? {
        getenv(name).map { String(cString: $0) }.flatMap { $0.isEmpty ? nil : $0 }
    }

    /// Writes all of `bytes` at an offset.
    func write(_ bytes: UnsafeRawBufferPointer, at offset: UInt64) throws(CommandError) {
        guard let position = off_t(exactly: offset) else {
            throw .corrupt(file: source, reason: "it puts a page at offset \(offset)")
        }
        var done = 0
        while done < bytes.count {
            let count = pwrite(
                descriptor, bytes.baseAddress.map { $0 + done }, bytes.count - done, position + done)
            guard count > 0 || errno == EINTR else {
                throw .refused(
                    "\(source) cannot be decompressed: \(String(cString: strerror(errno))). Set TMPDIR to a directory "
                        + "with enough free space")
            }
            done += max(0, count)
        }
    }

    /// The file as it is now, to be read while more is written.
    func reader() throws(CommandError) -> InputFile {
        try InputFile(dup(descriptor), of: source, reopeningPath: source)
    }

    /// The file, to be read from now on.
    consuming func intoInputFile() throws(CommandError) -> InputFile {
        isHandedOff = true
        return try InputFile(descriptor, of: source, reopeningPath: name ?? source)
    }
}
