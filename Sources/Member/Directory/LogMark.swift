// LogMark.swift: the files with which a data directory and a separate log directory refer to each other.
// Belongs here: their text format. Never here: acting on them (LogDirectory.swift).
//
//   martlet log 1
//   mark 8e9e05c52164694d          a random number that both files share; two during renewal
//   with /wal/martlet-log          the path of the other directory

internal import Etcd
internal import Storage

/// The contents of the data directory's `log` file or of the log's `owner` file.
struct LogMark: Equatable {
    let marks: [UInt64]
    /// The other directory: in the file `log` the log's location, in `owner` the data directory that last used the log.
    let location: String

    /// Enough for the longest possible path and the lines before it.
    private static let bytesMax: UInt64 = 8192

    init(marks: [UInt64], location: String) {
        self.marks = marks
        self.location = location
    }

    /// Parses the file's text; nil if it is malformed.
    init?(text: String) {
        // The path comes last because it may contain any character.
        let lines = text.split(separator: "\n", maxSplits: 2, omittingEmptySubsequences: false)
        guard lines.count == 3, lines[0] == "martlet log 1", lines[1].hasPrefix("mark "),
            lines[2].hasPrefix("with "), lines[2].hasSuffix("\n")
        else { return nil }
        let numbers = lines[1].split(separator: " ").dropFirst()
        marks = numbers.compactMap { UInt64($0, radix: 16) }
        location = String(lines[2].dropFirst("with ".count).dropLast())
        guard marks.count == numbers.count, !marks.isEmpty, !location.isEmpty else { return nil }
    }

    /// Reads a mark file; nil if the path does not exist or is a directory.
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

    var text: String {
        """
        martlet log 1
        mark \(marks.map(\.idText).joined(separator: " "))
        with \(location)

        """
    }

    func matches(with other: LogMark) -> Bool {
        marks.contains { other.marks.contains($0) }
    }
}
