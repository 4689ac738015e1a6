// BoltError.swift: errors from reading a bbolt file.
// Belongs here: the cases and their messages. Never here: advice for operators (Offline/).

/// An error from reading a bbolt file.
public enum BoltError: Error, Equatable, Sendable {
    /// The file is not a bbolt file, or has an unsupported version.
    case unrecognizedFormat(reason: String)
    /// A page has invalid contents.
    case corrupt(page: UInt64, reason: String)
    /// An I/O error occurred.
    case unreadable(reason: String)
}

extension BoltError: CustomStringConvertible {
    /// A one-sentence message, with the page number for corruption.
    public var description: String {
        switch self {
        case .unrecognizedFormat(let reason): "this is not an etcd database: \(reason)"
        case .corrupt(let page, let reason): "page \(page) is corrupt: \(reason)"
        case .unreadable(let reason): "it cannot be read: \(reason)"
        }
    }
}
