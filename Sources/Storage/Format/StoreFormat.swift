// StoreFormat.swift: the numbered formats of the replicated state.
// Belongs here: the versions. Never here: how a store changes its format (FormatConverter.swift), or when (Member).
// Source: Documentation/internals/Formats.md.

/// A version of the storage format; it is replicated, so all members have the same version at a given log index.
public struct StoreFormat: Hashable, Comparable, Sendable, CustomStringConvertible {
    /// The number that operators see.
    public let version: UInt8

    /// Every value is stored as it was written.
    public static let plain = StoreFormat(version: 1)
    /// Large values are compressed, and their updates are stored as deltas.
    public static let encodedValues = StoreFormat(version: 2)
    /// The newest format that this release reads and writes.
    public static let newest = encodedValues

    /// Creates a format from its number, which may be unknown to this release.
    public init(version: UInt8) {
        self.version = max(version, 1)
    }

    /// The version number.
    public var description: String { "\(version)" }

    /// Orders by version.
    public static func < (left: StoreFormat, right: StoreFormat) -> Bool {
        left.version < right.version
    }

    /// Throws `incompatible` if the format, which was read from `file`, is newer than this release supports.
    public func checkSupported(in file: String) throws(StorageError) {
        guard self > .newest else { return }
        throw .incompatible(
            file: file, found: "format \(self), and this release reads up to \(Self.newest)")
    }
}
