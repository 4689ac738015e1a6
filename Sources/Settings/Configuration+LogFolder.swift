// Configuration+LogFolder.swift: where --wal-dir wants the log.
// Belongs here: paths that mean the same. Never here: what lies there (LogDirectory.swift).

internal import Glibc

extension Configuration {
    /// The folder of `--wal-dir` as a whole path; nil if the log lies in the data directory anyway.
    package var logFolder: String? {
        guard !walDirectory.isEmpty else { return nil }
        let folder = Self.absolutePath(walDirectory)
        let data = Self.absolutePath(dataDirectory)
        return folder == data || "\(folder)/".hasPrefix("\(data)/log/") ? nil : folder
    }

    /// A path that means the same wherever the process is started.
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
