// BucketLocation.swift: the S3 or S3-compatible bucket to which backups are uploaded.
// Belongs here: parsing the flag and the standard AWS environment variables. Never here: requests (S3Bucket.swift).
// Source: AWS SDKs and Tools Reference Guide, "Environment variables".

package import Etcd

/// A bucket and key prefix, written as `s3://BUCKET/PREFIX`.
package struct BucketLocation: Equatable, Sendable, CustomStringConvertible {
    package let bucket: String
    /// In front of each name; empty, or with a slash at its end.
    package let prefix: String

    package var description: String { "s3://\(bucket)/\(prefix)" }

    /// Reads the flag's value.
    package init(_ text: String) throws(ValueProblem) {
        let (scheme, rest) = text.splitOnce(at: "://")
        guard scheme == "s3", let rest else { throw Self.form }
        let bucket = rest.prefix { $0 != "/" }
        var prefix = rest.dropFirst(bucket.count + 1)
        while prefix.last == "/" { prefix = prefix.dropLast() }
        let letters = bucket.utf8.allSatisfy { byte in
            switch byte {
            case UInt8(ascii: "a")...UInt8(ascii: "z"), UInt8(ascii: "0")...UInt8(ascii: "9"),
                UInt8(ascii: "."), UInt8(ascii: "-"):
                true
            default: false
            }
        }
        let isPath = prefix.utf8.allSatisfy { $0 >= 0x20 && $0 != 0x7f }
        guard (3...63).contains(bucket.utf8.count), letters, isPath, !prefix.hasPrefix("/"),
            prefix.utf8.count <= Self.prefixBytesMax
        else { throw Self.form }
        self.bucket = String(bucket)
        self.prefix = prefix.isEmpty ? "" : "\(prefix)/"
    }

    private static let form = ValueProblem(expected: "a location such as s3://bucket/prefix")
    /// An object's name has 1024 bytes at most; a backup's own are below 200.
    private static let prefixBytesMax = 800
}

/// Who writes there, and by which server.
package struct BucketAccess: Sendable {
    package let keyID: String
    package let secret: String
    /// Of a key that ends; empty for none.
    package let sessionToken: String
    package let region: String
    /// Another server than Amazon's.
    package let endpoint: WebURL?
    /// Authorities; empty for those of the system.
    package let trustedCAFile: String

    /// Takes the variables of a process.
    ///
    /// - Throws: if there is no key, or an address can't be read.
    package init(_ environment: [String: String]) throws(ConfigurationError) {
        func first(_ names: String...) -> String {
            // Those from files often end with a line.
            names.lazy.compactMap { environment[$0]?.filter { !$0.isWhitespace } }
                .first { !$0.isEmpty } ?? ""
        }
        (keyID, secret) = (first("AWS_ACCESS_KEY_ID"), first("AWS_SECRET_ACCESS_KEY"))
        guard !keyID.isEmpty, !secret.isEmpty else {
            throw .conflict(
                text: """
                    --martlet-backup-s3 needs credentials in AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY
                    """)
        }
        sessionToken = first("AWS_SESSION_TOKEN")
        let region = first("AWS_REGION", "AWS_DEFAULT_REGION")
        self.region = region.isEmpty ? "us-east-1" : region
        trustedCAFile = first("AWS_CA_BUNDLE")
        let address = first("AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL")
        do throws(ValueProblem) {
            endpoint = address.isEmpty ? nil : try WebURL(address)
        } catch {
            // Without what it is: it may have a password.
            throw .conflict(
                text: "AWS_ENDPOINT_URL_S3 or AWS_ENDPOINT_URL is not \(error.expected)")
        }
    }
}
