// ArchiveStore.swift: the interface to the directory or bucket that holds an archive.
// Belongs here: the required operations and their errors. Never here: names and formats (ArchiveNames.swift).

package import Storage

/// Stores files by path relative to the archive's root; confined to one thread.
package protocol ArchiveStore: AnyObject {
    /// The root, for messages; it ends with a slash.
    var location: String { get }
    /// Lists the names in a folder that sort strictly between `after` and `before`, in ascending order.
    ///
    /// - Parameters:
    ///   - folder: empty, or with a slash at its end. A missing folder has no names.
    ///   - before: nil for no upper limit.
    func list(_ folder: String, after: String, before: String?) throws(ArchiveError) -> [String]
    func read(_ path: String) throws(ArchiveError) -> [UInt8]
    /// Announces the next reads in their order, so that the store can begin them early; no read's result depends on it.
    ///
    /// Each call replaces the last one. The caller ends with an empty list, which frees the threads and buffers.
    func prefetch(_ files: [UpcomingFile])
    /// Lists the names in a folder that sort at or after `name`.
    func names(from name: String, in folder: String) throws(ArchiveError) -> [String]
    /// Creates a folder; does nothing in stores that have no real folders.
    func createFolder(_ path: String) throws(ArchiveError)
    /// Stores a file durably and atomically.
    ///
    /// - Throws: `missing` if its folder is gone.
    func write(_ path: String, _ bytes: [UInt8]) throws(ArchiveError)
    /// Removes a file, or an empty folder if the path ends with a slash; a missing path is not an error.
    func remove(_ path: String) throws(ArchiveError)
}

/// An immutable file that is about to be read.
package struct UpcomingFile: Sendable {
    let path: String
    /// The size that it is expected to have at most.
    let byteCount: Int
}

extension ArchiveStore {
    package func prefetch(_ files: [UpcomingFile]) {}

    package func names(from name: String, in folder: String) throws(ArchiveError) -> [String] {
        try list(folder, after: String(name.dropLast()), before: nil).filter { $0 >= name }
    }
}

/// Why an archive could not be read or written.
package enum ArchiveError: Error, Equatable, CustomStringConvertible {
    case missing(file: String)
    case corrupt(file: String, reason: String)
    /// The file may be intact, but it is encrypted with an unknown key.
    case otherKey(file: String, reason: String)
    /// The directory or the bucket failed.
    case unavailable(String)
    /// The directory or the bucket is out of space.
    case full(String)
    /// The local database or scratch file failed.
    case storage(StorageError)
    case stopped

    package var description: String {
        switch self {
        case .missing(let file): "\(file) is missing"
        case .corrupt(let file, let reason): "\(file) is corrupt: \(reason)"
        case .otherKey(let file, let reason): "this key does not open \(file): \(reason)"
        case .unavailable(let reason), .full(let reason): reason
        case .storage(let error): "\(error)"
        case .stopped: "the member is stopping"
        }
    }

    /// Whether the error affects only one file, so that other files may still be usable.
    package var isFileError: Bool {
        switch self {
        case .missing, .corrupt, .otherKey: true
        case .unavailable, .full, .storage, .stopped: false
        }
    }
}

/// The result of reading a file; nil if it is missing, corrupt, or encrypted with an unknown key.
func ifIntact<Value>(_ read: () throws(ArchiveError) -> Value) throws(ArchiveError) -> Value? {
    do throws(ArchiveError) {
        return try read()
    } catch {
        guard error.isFileError else { throw error }
        return nil
    }
}

package func archiving<Result>(
    _ body: () throws(StorageError) -> Result
) throws(ArchiveError) -> Result {
    do throws(StorageError) { return try body() } catch { throw .storage(error) }
}
