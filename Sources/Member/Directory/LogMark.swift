// LogMark.swift: what a data directory and a log that does not lie in it say of each other.
// Belongs here: the text of the two files. Never here: what follows from it (LogDirectory.swift).
//
//   martlet log 1
//   mark 8e9e05c52164694d          a number that both have; two while it is renewed
//   with /wal/martlet-log          where the other one lies

internal import Etcd
internal import Storage

/// One side's word for the other.
struct LogMark: Equatable {
    let marks: [UInt64]
    /// The log's directory, or the data directory that the log was last used with.
    let location: String

    /// The longest path of a system, and what is before it.
    private static let bytesMax: UInt64 = 8192

    init(marks: [UInt64], location: String) {
        self.marks = marks
        self.location = location
    }

    /// Reads the file's text; nil if it is not of this form.
    init?(text: String) {
        // The path comes last: it may have anything in it.
        let lines = text.split(separator: "\n", maxSplits: 2, omittingEmptySubsequences: false)
        guard lines.count == 3, lines[0] == "martlet log 1", lines[1].hasPrefix("mark "),
            lines[2].hasPrefix("with "), lines[2].hasSuffix("\n")
        else { return nil }
        let numbers = lines[1].split(separator: " ").dropFirst()
        marks = numbers.compactMap { UInt64($0, radix: 16) }
        location = String(lines[2].dropFirst("with ".count).dropLast())
        guard marks.count == numbers.count, !marks.isEmpty, !location.isEmpty else { return nil }
    }

    /// Reads a file; nil if there is none, or a directory in its place.
    static func read(_ path: String, _ disk: any Disk) throws(StorageError) -> LogMark? {
        let text: String
        do throws(DiskError) {
            guard try disk.exists(path) else { return nil }
            text = try disk.text(of: path, bytesMax: bytesMax)
        } catch {
            guard error.isDirectoryError else { throw .disk(error) }
            return nil
        }
        guard let mark = LogMark(text: text) else {
            throw .corrupt(file: path, offset: 0, reason: "it does not say where the log is")
        }
        return mark
    }

    /// The file's text.
    var text: String {
        """
        martlet log 1
        mark \(marks.map(\.idText).joined(separator: " "))
        with \(location)

        """
    }

    /// Whether the other side may be the one that is meant here.
    func matches(with other: LogMark) -> Bool {
        marks.contains { other.marks.contains($0) }
    }
}
