// BucketLocation.swift: the S3 or S3-compatible bucket to which backups are uploaded.
// Belongs here: parsing the flag. Never here: credentials (BucketAccess.swift), requests (S3Bucket.swift).

package import Etcd

/// A bucket and key prefix, written as `s3://BUCKET/PREFIX`.
package struct BucketLocation: Equatable, Sendable, CustomStringConvertible {
    package let bucket: String
    /// The prefix of every object name; empty, or ending with a slash.
    package let prefix: String

    package var description: String { "s3://\(bucket)/\(prefix)" }

    package init(_ text: String) throws(ValueError) {
        let (scheme, rest) = text.splitOnce(at: "://")
        guard scheme == "s3", let rest else { throw Self.formatError }
        let bucket = rest.prefix { $0 != "/" }
        var prefix = rest.dropFirst(bucket.count + 1)
        while prefix.last == "/" { prefix = prefix.dropLast() }
        let hasValidCharacters = bucket.utf8.allSatisfy { byte in
            switch byte {
            case UInt8(ascii: "a")...UInt8(ascii: "z"), UInt8(ascii: "0")...UInt8(ascii: "9"),
                UInt8(ascii: "."), UInt8(ascii: "-"):
                true
            default: false
            }
        }
        let isPath = prefix.utf8.allSatisfy { $0 >= 0x20 && $0 != 0x7f }
        guard (3...63).contains(bucket.utf8.count), hasValidCharacters, isPath,
            !prefix.hasPrefix("/"),
            prefix.utf8.count <= Self.prefixBytesMax
        else { throw Self.formatError }
        self.bucket = String(bucket)
        self.prefix = prefix.isEmpty ? "" : "\(prefix)/"
    }

    private static let formatError = ValueError(expected: "a location such as s3://bucket/prefix")
    /// An object name is limited to 1024 bytes, and a backup's name adds fewer than 200.
    private static let prefixBytesMax = 800
}
