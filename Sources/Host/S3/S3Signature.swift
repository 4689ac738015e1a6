// S3Signature.swift: authenticates requests to S3 and STS.
// Belongs here: AWS Signature Version 4. Never here: sending requests (S3Bucket.swift).
// Source: AWS, "Signature Calculations for the Authorization Header"; the tests use its examples.

internal import Etcd
internal import Member

struct S3Signature {
    let keyID: String
    let secret: String
    let region: String
    var service = "s3"

    /// The signed parts of a request.
    struct Request {
        var method: String
        /// Percent-encoded, with a leading slash.
        var path: String
        /// Not yet percent-encoded.
        var query: [(name: String, value: String)] = []
        /// Sorted by lowercase name; must include `host`.
        var headers: [(name: String, value: String)]
        /// SHA-256 of the body, in hexadecimal.
        var bodyDigest: String
    }

    /// The value of the header `Authorization`.
    ///
    /// - Parameter time: the value of the header `x-amz-date`, such as `20130524T000000Z`.
    func authorization(of request: Request, at time: String) -> String {
        let names = request.headers.map(\.name).joined(separator: ";")
        let lines =
            [request.method, request.path, Self.encoded(request.query)]
            + request.headers.map { "\($0.name):\($0.value)" } + ["", names, request.bodyDigest]
        let day = String(time.prefix(8))
        let scope = "\(day)/\(region)/\(service)/aws4_request"
        let digest = SHA256.text(SHA256.of(Array(lines.joined(separator: "\n").utf8)))
        let text = "AWS4-HMAC-SHA256\n\(time)\n\(scope)\n\(digest)"
        var key = Array("AWS4\(secret)".utf8)
        for word in [day, region, service, "aws4_request", text] {
            key = SecretDigest.of(Array(word.utf8), key: key)
        }
        return "AWS4-HMAC-SHA256 Credential=\(keyID)/\(scope), SignedHeaders=\(names), "
            + "Signature=\(SHA256.text(key))"
    }

    /// A query as it is sent and signed: sorted by name, and encoded.
    static func encoded(_ query: [(name: String, value: String)]) -> String {
        query.sorted { $0.name < $1.name }
            .map { "\(encoded($0.name))=\(encoded($0.value))" }.joined(separator: "&")
    }

    /// Percent-encodes all bytes except unreserved characters and those in `allowed`.
    static func encoded(_ text: String, allowing allowed: String = "") -> String {
        text.percentEncoded(allowing: "-._~\(allowed)")
    }
}
