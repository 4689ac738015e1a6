// ArchiveNames.swift: the names of a backup archive's folders and files, which encode metadata.
// Belongs here: formatting and parsing names. Never here: contents (ArchiveFormat.swift).
// Source: Formats.md. A name parses only if it is exactly what Martlet would write, so no other file is
// ever read or removed.

internal import Etcd
internal import Storage

/// Names that consist of decimal numbers; the first has a fixed width, so that names sort by it.
enum NumberedName {
    /// The suffix of a file that is still being written to a directory.
    static let unfinishedSuffix = ".part"

    static func padded(_ number: UInt64) -> String {
        let digits = String(number)
        return String(repeating: "0", count: 20 - digits.count) + digits
    }

    static func text(_ numbers: [UInt64], _ suffix: String) -> String {
        ([padded(numbers[0])] + numbers.dropFirst().map(String.init)).joined(separator: "-")
            + suffix
    }

    /// Parses a name's numbers, which must be below 2^48 so that sums cannot overflow, except for the hash at `wide`.
    static func parse(_ name: String, count: Int, _ suffix: String, wide: Int? = nil) -> [UInt64]? {
        let numbers = name.dropLast(suffix.count).split(separator: "-").compactMap { UInt64($0) }
        guard numbers.count == count, text(numbers, suffix) == name,
            numbers.enumerated().allSatisfy({ $0 == wide || $1 < 1 << 48 })
        else { return nil }
        return numbers
    }
}

/// The folder of a chain: an unbroken Raft log of one timeline (a cluster's history since its bootstrap or restore),
/// with the bases (full copies of the database) from which the log can be replayed.
package struct ChainName: Equatable, Sendable {
    package let timeline: UInt64
    /// Seconds since 1970.
    package let created: Int64
    let nonce: UInt32

    static let folders = [BaseName.folder, PartName.folder, SegmentName.folder, ClockJump.folder]

    init(timeline: UInt64, created: Int64, nonce: UInt32) {
        self.timeline = timeline
        self.created = max(0, created)
        self.nonce = nonce
    }

    init?(_ text: String) {
        let parts = text.split(separator: "-")
        guard parts.count == 3, let timeline = UInt64(parts[0], radix: 16),
            let created = Int64(parts[1]), let nonce = UInt32(parts[2], radix: 16)
        else { return nil }
        self.init(timeline: timeline, created: created, nonce: nonce)
        guard self.text == text else { return nil }
    }

    package var text: String { "\(timeline.idText)-\(created)-\(String(nonce, radix: 16))" }
    package var path: String { text + "/" }
}

/// A state of the database at which a file of the archive ends.
package struct ArchivePosition: Equatable, Sendable {
    package var index: UInt64
    package var hash: UInt64
    /// The revision of the last complete batch.
    package var revision: Int64
    /// When `revision` was created or, if that is unknown, the last recorded time before it; 0 if there is none.
    package var second: Int64

    fileprivate var numbers: [UInt64] {
        [index, hash, UInt64(clamping: revision), UInt64(clamping: second)]
    }
}

extension ArchivePosition {
    fileprivate init(_ numbers: ArraySlice<UInt64>) {
        let numbers = Array(numbers)
        self.init(
            index: numbers[0], hash: numbers[1], revision: Int64(numbers[2]),
            second: Int64(numbers[3]))
    }
}

/// The name of a file of consecutive log entries.
package struct SegmentName: Equatable, Sendable {
    static let folder = "log/"

    let end: ArchivePosition
    let first: UInt64
    package let byteCount: Int

    var text: String { NumberedName.text(end.numbers + [first, UInt64(byteCount)], ".log") }
}

extension SegmentName {
    init?(_ text: String) {
        guard let numbers = NumberedName.parse(text, count: 6, ".log", wide: 1),
            (1...max(1, numbers[0])).contains(numbers[4])
        else { return nil }
        self.init(
            end: ArchivePosition(numbers[..<4]), first: numbers[4], byteCount: Int(numbers[5]))
    }
}

/// The name of a base's manifest (metadata file).
package struct BaseName: Equatable, Sendable {
    static let folder = "base/"

    /// The log index at which copying began; pages change meanwhile, so a restore must replay from here to `end`.
    let start: UInt64
    let nonce: UInt32
    package let end: ArchivePosition
    /// The earliest time that can be restored from this base, in seconds since 1970.
    package let since: Int64

    var text: String {
        NumberedName.text(
            [start, UInt64(nonce)] + end.numbers + [UInt64(clamping: since)], ".base")
    }
}

extension BaseName {
    init?(_ text: String) {
        guard let numbers = NumberedName.parse(text, count: 7, ".base", wide: 3),
            let nonce = UInt32(exactly: numbers[1]), numbers[0] <= numbers[2]
        else { return nil }
        self.init(
            start: numbers[0], nonce: nonce, end: ArchivePosition(numbers[2..<6]),
            since: Int64(numbers[6]))
    }
}

/// The name of a file of consecutive pages of a base.
struct PartName: Equatable {
    static let folder = "pages/"

    let start: UInt64
    let nonce: UInt32
    let number: UInt64

    var text: String { NumberedName.text([start, UInt64(nonce), number], ".pages") }
}

extension PartName {
    init?(_ text: String) {
        guard let numbers = NumberedName.parse(text, count: 3, ".pages"),
            let nonce = UInt32(exactly: numbers[1])
        else { return nil }
        self.init(start: numbers[0], nonce: nonce, number: numbers[2])
    }
}

/// Each clock jump is stored as a file without payload, and is retracted by a second file that sorts after the first.
extension ClockJump {
    static let folder = "clock/"

    var name: String {
        NumberedName.text(
            [revision, from, to].map { UInt64(clamping: $0) }, isRetracted ? ".void" : ".jump")
    }

    init?(name: String) {
        let isRetracted = name.hasSuffix(".void")
        guard let numbers = NumberedName.parse(name, count: 3, isRetracted ? ".void" : ".jump")
        else {
            return nil
        }
        self.init(
            revision: Int64(numbers[0]), from: Int64(numbers[1]), to: Int64(numbers[2]),
            isRetracted: isRetracted)
    }
}
