// S3SignatureTests.swift: signatures for S3 are those of the published examples.
// Belongs here: signatures, encoding, places in buckets. Never here: copying (test_backup_s3.py).
// Source: AWS, "Signature Calculations for the Authorization Header: Examples".

@testable import Host
import Testing

@testable import Etcd
@testable import Server
@testable import Settings

@Suite struct S3SignatureTests {
    private static let signature = S3Signature(
        keyID: "AKIAIOSFODNN7EXAMPLE", secret: "wJalrXUtnFEMI/K7MDENG/bPxRfiCYEXAMPLEKEY",
        region: "us-east-1")
    private static let time = "20130524T000000Z"
    private static let emptyDigest = SHA256.text(SHA256().finish())

    private static func signed(_ query: [(name: String, value: String)]) -> String {
        let headers = [
            ("host", "examplebucket.s3.amazonaws.com"), ("x-amz-content-sha256", emptyDigest),
            ("x-amz-date", time),
        ]
        return signature.authorization(
            of: S3Signature.Request(
                method: "GET", path: "/", query: query, headers: headers, bodyDigest: emptyDigest),
            at: time)
    }

    @Test("signature: each published example matches")
    func examples() {
        let start =
            "AWS4-HMAC-SHA256 Credential=AKIAIOSFODNN7EXAMPLE/20130524/us-east-1/s3/aws4_request, "
            + "SignedHeaders=host;x-amz-content-sha256;x-amz-date, Signature="
        #expect(
            Self.signed([("lifecycle", "")]) == start
                + "fea454ca298b7da1c68078a5d1bdbfbbe0d65c699e0f91ac7a200a0136783543")
        #expect(
            Self.signed([("prefix", "J"), ("max-keys", "2")]) == start
                + "34b48302e7b5fa45bde8084f4b7868a86f0a534bc59db6670ed5711ef69dc6f7")
    }

    @Test("signature: reserved characters are encoded, except the slashes of a path")
    func encoding() {
        #expect(S3Signature.encoded("a b+c/é~", allowing: "/") == "a%20b%2Bc/%C3%A9~")
        #expect(S3Signature.encoded([("b", "/="), ("a", "")]) == "a=&b=%2F%3D")
    }

    @Test("bucket: valid locations are parsed, and invalid ones are refused")
    func places() throws {
        #expect(try BucketLocation("s3://backups").description == "s3://backups/")
        let place = try BucketLocation("s3://my.backups-2/etcd main/a//")
        #expect(place.bucket == "my.backups-2" && place.prefix == "etcd main/a/")
        for text in [
            "", "backups", "s3://", "s3://ab", "s3://Backups", "s3://a_b_c", "https://backups/a",
            "s3://backups//a", "s3://backups/a\nb",
        ] {
            #expect(throws: ValueError.self, "\(text)") { try BucketLocation(text) }
        }
    }

    @Test("bucket: the standard environment variables apply, and a missing key is an error")
    func access() throws {
        let key = ["AWS_ACCESS_KEY_ID": "a", "AWS_SECRET_ACCESS_KEY": "b"]
        let plain = try BucketAccess(key)
        #expect(
            plain.region == "us-east-1" && plain.endpoint.url.host == "s3.us-east-1.amazonaws.com")
        #expect(plain.source == .key(AccessKey(id: "a", secret: "b", sessionToken: "")))
        let other = try BucketAccess(
            key.merging([
                "AWS_DEFAULT_REGION": "eu-west-1", "AWS_ENDPOINT_URL": "http://minio:9000/",
            ]) { $1 })
        #expect(
            other.region == "eu-west-1" && other.endpoint.url.description == "http://minio:9000")
        #expect(throws: ConfigurationError.self) { try BucketAccess(["AWS_ACCESS_KEY_ID": "a"]) }
        #expect(throws: ConfigurationError.self) {
            try BucketAccess(key.merging(["AWS_ENDPOINT_URL_S3": "minio"]) { $1 })
        }
    }

    @Test("responses: the text of an element, if there is one")
    func elements() {
        let document = Array("<?xml?><A><Code>No</Code><Code>b</Code></A>".utf8)
        #expect(S3Bucket.element("Code", of: document) == "No")
        #expect(S3Bucket.element("Message", of: document) == nil)
    }
}
