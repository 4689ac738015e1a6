// Configuration+LogFolder.swift: the WAL directory that --wal-dir selects.
// Belongs here: normalizing and comparing paths. Never here: the directory's contents (LogDirectory.swift).

internal import Glibc

extension Configuration {
    /// The absolute path of `--wal-dir`; nil if it is unset or points to the default location in the data directory.
    package var logFolder: String? {
        guard !walDirectory.isEmpty else { return nil }
        let folder = Self.absolutePath(walDirectory)
        let data = Self.absolutePath(dataDirectory)
        return folder == data || "\(folder)/".hasPrefix("\(data)/log/") ? nil : folder
    }

    /// Resolves a path against the working directory, and removes "." and empty components.
    package static func absolutePath(_ path: String) -> String {
        var start = ""
        if !path.hasPrefix("/"), let folder = getcwd(nil, 0) {
            start = String(cString: folder) + "/"
            free(folder)
        }
        return "/"
            + (start + path).split(separator: "/").filter { $0 != "." }.joined(separator: "/")
    }
}
