// LogStore+LastSegment.swift: an empty marker file whose name records the newest segment in use.
// Belongs here: writing that name, and checking it. Never here: segments themselves (LogStore+Housekeeping.swift).
// Nothing in a segment file says that another one follows. Without the marker, a log that lost its newest segments, say
// in an interrupted copy, would just look shorter. The marker sorts before all segments, so a copy made in name order
// gets it first. The marker may lag, because it is renamed only after the new segment's first write is durable.

extension LogStore {
    private static let lastSegmentPrefix = "0-last-segment-"

    /// The sequence number in a marker file's name; nil for any other name.
    static func lastSegment(ofName name: String) -> UInt64? {
        guard name.hasPrefix(lastSegmentPrefix) else { return nil }
        return UInt64(name.dropFirst(lastSegmentPrefix.count), radix: 16)
    }

    /// Throws if the newest segment found is older than the marker file says.
    static func checkLastSegment(
        _ found: UInt64?, among names: [String], in directory: String
    ) throws(StorageError) {
        guard let reached = names.compactMap(lastSegment(ofName:)).max(), reached > found ?? 0
        else { return }
        throw .corrupt(
            file: directory, offset: 0,
            reason: "segment \(String(reached, radix: 16)) was in use, and is missing")
    }

    /// Creates or renames the marker file to match the active segment; `housekeeping` is held.
    func recordLastSegment() throws(StorageError) {
        let sequence = withLock { segments.active?.sequence ?? 0 }
        // The first segment needs no marker: its loss is detected by other checks.
        guard options.recordsLastSegment, sequence > 1 else { return }
        let name = Self.lastSegmentPrefix + String(sequence, radix: 16)
        do throws(DiskError) {
            let old = try disk.list(directory).first { Self.lastSegment(ofName: $0) != nil }
            guard old != name else { return }
            if let old {
                try disk.rename("\(directory)/\(old)", to: "\(directory)/\(name)")
            } else {
                _ = try disk.open("\(directory)/\(name)", create: true)
            }
            try disk.syncDirectory(directory)
        } catch {
            // On a full disk the old name stays, and is still a valid lower bound.
            guard error.isTransient else { throw failPermanently(error) }
        }
    }
}
