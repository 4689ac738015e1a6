// ArchiveStore.swift: the interface to the directory or bucket that holds an archive.
// Belongs here: what such a place must provide, and how it fails. Never here: names and formats (ArchiveNames.swift).

package import Storage

/// Files by their path below the archive's root; confined to one thread.
package protocol ArchiveStore: AnyObject {
    /// The root, for messages; it ends with a slash.
    var location: String { get }
    /// The names in a folder in ascending order, limited to those between two others.
    ///
    /// - Parameters:
    ///   - folder: empty, or with a slash at its end. A missing folder has no names.
    ///   - before: nil for no upper limit.
    func list(_ folder: String, after: String, before: String?) throws(ArchiveError) -> [String]
    func read(_ path: String) throws(ArchiveError) -> [UInt8]
    /// A file's name if the file exists, followed by the later names in its folder.
    func names(from name: String, in folder: String) throws(ArchiveError) -> [String]
    /// Creates a folder, where that means anything.
    func createFolder(_ path: String) throws(ArchiveError)
    /// Stores a file durably; readers see all of it or nothing.
    ///
    /// - Throws: `missing` if its folder is gone.
    func write(_ path: String, _ bytes: [UInt8]) throws(ArchiveError)
    /// Removes a file, or an empty folder if the path ends with a slash; a missing one is no error.
    func remove(_ path: String) throws(ArchiveError)
}

extension ArchiveStore {
    package func names(from name: String, in folder: String) throws(ArchiveError) -> [String] {
        try list(folder, after: String(name.dropLast()), before: nil).filter { $0 >= name }
    }
}

/// Why an archive could not be read or written.
package enum ArchiveError: Error, Equatable, CustomStringConvertible {
    case missing(file: String)
    case corrupt(file: String, reason: String)
    /// The directory or the bucket failed.
    case unavailable(String)
    /// It has no space.
    case full(String)
    /// The local database or scratch file failed.
    case storage(StorageError)
    /// The member is stopping.
    case stopped

    package var description: String {
        switch self {
        case .missing(let file): "\(file) is missing"
        case .corrupt(let file, let reason): "\(file) is corrupt: \(reason)"
        case .unavailable(let reason), .full(let reason): reason
        case .storage(let error): "\(error)"
        case .stopped: "the member is stopping"
        }
    }

    /// Whether one file is at fault, so that others may still be usable.
    package var isFileError: Bool {
        switch self {
        case .missing, .corrupt: true
        case .unavailable, .full, .storage, .stopped: false
        }
    }
}

/// Runs a piece of Storage for the archive.
package func archiving<Result>(
    _ body: () throws(StorageError) -> Result
) throws(ArchiveError) -> Result {
    do throws(StorageError) { return try body() } catch { throw .storage(error) }
}
