// S3Bucket.swift: S3 requests and file uploads.
// Belongs here: signing, sending and retrying. Never here: what is stored (BackupUploader.swift, S3Archive.swift).
// Source: Amazon S3 API Reference, PutObject, CreateMultipartUpload, UploadPart, CompleteMultipartUpload.

internal import Backup
internal import Etcd
package import Machine
internal import Offline
package import Settings
package import Storage
package import Transport

/// A client for one prefix in a bucket, with its credentials and connections, which all copies share.
package struct S3Bucket: Sendable {
    private let target: ClientTarget
    private let connections: HTTPConnectionPool
    private let throttle = S3Throttle()
    /// The bucket's URL path, without a trailing slash.
    private let root: String
    private let region: String
    private let credentials: S3Credentials
    package let location: BucketLocation
    /// Warnings about settings that are ignored.
    package let warnings: [String]
    /// The upload rate limit; nil for unlimited.
    package var bytesPerSecond: Int64?
    /// Sent with each request that creates an object.
    var encryptionHeaders: [(String, String)] = []
    /// Disables retries and shortens timeouts, for callers that retry themselves.
    package var failsFast = false
    /// Called before a request backs off after this error.
    var onRetry: @Sendable (S3Error) -> Void = { _ in }

    /// The size of one part of a multipart upload, which is held in memory while it is sent.
    var partBytes = 16 << 20
    /// S3's limit on the parts of one upload.
    private static let partsMax = 10_000

    init(location: BucketLocation, access: BucketAccess) {
        self.location = location
        warnings = access.warnings(for: location.bucket)
        region = access.region
        credentials = S3Credentials(access)
        let address = access.endpoint.address(of: location.bucket)
        var server = access.target(access.endpoint.url)
        server.host = address.host
        target = server
        root = address.path
        connections = HTTPConnectionPool(to: server, through: access.proxyTarget(for: server))
    }

    /// Stores an object with one request.
    package func put(_ bytes: [UInt8], as name: String, stopping: StopSignal) throws(S3Error) {
        let response = try sendRequest("PUT", name, body: bytes, stopping: stopping)
        // A response without an ETag did not come from an S3 server.
        guard response.header("etag") != nil else { throw .refused(S3Refusal(response)) }
    }

    /// Whether the object exists with the same size as `file`; also false on errors such as denied access.
    package func has(
        _ file: any DiskFile, as name: String, stopping: StopSignal
    ) throws(S3Error) -> Bool {
        try has(name, size: try wrappingErrors(in: S3Error.file, file.size), stopping: stopping)
    }

    private func has(_ name: String, size: UInt64, stopping: StopSignal) throws(S3Error) -> Bool {
        do throws(S3Error) {
            let response = try sendRequestOnce("GET", name, range: 0..<1, stopping: stopping)
            return response.header("content-range")?.hasSuffix("/\(size)") == true
        } catch .stopped {
            throw .stopped
        } catch {
            return false
        }
    }

    /// Uploads a file atomically, in parts if it is large.
    package func copy(_ file: any DiskFile, as name: String, stopping: StopSignal) throws(S3Error) {
        let size = Int(try wrappingErrors(in: S3Error.file, file.size))
        guard size > partBytes else {
            return try put(try read(file, 0..<size), as: name, stopping: stopping)
        }
        try upload(size, as: name, stopping) { (range) throws(S3Error) in try read(file, range) }
    }

    /// Stores an object with a multipart upload, however small it is.
    package func putInParts(_ bytes: [UInt8], as name: String, stopping: StopSignal) throws(S3Error)
    {
        try upload(bytes.count, as: name, stopping) { Array(bytes[$0]) }
    }

    private typealias PartReader = (Range<Int>) throws(S3Error) -> [UInt8]

    private func upload(_ size: Int, as name: String, _ stopping: StopSignal, _ read: PartReader)
        throws(S3Error)
    {
        let initiation = try sendRequest("POST", name, [("uploads", "")], stopping: stopping)
        guard let upload = Self.element("UploadId", of: initiation.body) else {
            throw .refused(S3Refusal(initiation, lacking: "UploadId"))
        }
        do throws(S3Error) {
            try copyParts(size, as: name, upload: upload, stopping, read)
        } catch {
            do throws(S3Error) {
                // Abort the multipart upload, because its stored parts would be billed.
                _ = try sendRequestOnce(
                    "DELETE", name, [("uploadId", upload)], timeoutsMax: 1, stopping: StopSignal())
            } catch {
                // The original error is more useful, and a lifecycle rule can remove the leftover parts.
            }
            throw error
        }
    }

    private func copyParts(
        _ size: Int, as name: String, upload: String, _ stopping: StopSignal, _ read: PartReader
    ) throws(S3Error) {
        let partBytes = max(partBytes, size / Self.partsMax + 1)
        var list = "<CompleteMultipartUpload>"
        var due = MonotonicClock.nanoseconds
        for (index, start) in stride(from: 0, to: size, by: partBytes).enumerated() {
            guard stopping.pause(until: due) else { throw .stopped }
            let bytes = try read(start..<min(start + partBytes, size))
            let query = [("partNumber", "\(index + 1)"), ("uploadId", upload)]
            let response = try sendRequest("PUT", name, query, body: bytes, stopping: stopping)
            guard let tag = response.header("etag") else {
                throw .refused(S3Refusal(response, lacking: "ETag"))
            }
            list += "<Part><PartNumber>\(index + 1)</PartNumber><ETag>\(tag)</ETag></Part>"
            if let bytesPerSecond {
                due += UInt64(bytes.count) * 1_000_000_000 / UInt64(bytesPerSecond)
            }
        }
        list += "</CompleteMultipartUpload>"
        do throws(S3Error) {
            _ = try sendRequest(
                "POST", name, [("uploadId", upload)], body: Array(list.utf8),
                expecting: "CompleteMultipartUploadResult", stopping: stopping)
        } catch .refused(let refusal) where refusal.status == 404 {
            // An earlier attempt may have completed the upload, and its response was lost.
            if try has(name, size: UInt64(size), stopping: stopping) { return }
            throw .refused(refusal)
        }
    }

    private func read(_ file: any DiskFile, _ range: Range<Int>) throws(S3Error) -> [UInt8] {
        try wrappingErrors(in: S3Error.file) { () throws(DiskError) in
            var bytes = [UInt8](repeating: 0, count: range.count)
            try file.read(into: &bytes, at: UInt64(range.lowerBound))
            return bytes
        }
    }

    /// Passes an object to `body` in parts, each with its offset.
    func download(_ name: String, _ body: ([UInt8], UInt64) throws(CommandError) -> Void)
        throws(CommandError)
    {
        var offset = 0
        var size = 1
        while offset < size {
            let response = try refusingOnError {
                try sendRequest(
                    "GET", name, range: offset..<(offset + partBytes), stopping: StopSignal())
            }
            let total = response.header("content-range")?.split(separator: "/").last
            try body(response.body, UInt64(offset))
            offset += response.body.count
            size = response.body.isEmpty ? 0 : total.flatMap { Int($0) } ?? 0
        }
    }

    // MARK: requests

    /// Sends a request, and retries with exponential backoff if the server is busy or the connection fails.
    ///
    /// - Parameters:
    ///   - name: the object's name below the prefix; nil for the bucket itself.
    ///   - result: the XML element that the response must have. A server sends status 200 before it has assembled the
    ///     parts, so a failure may leave the body without a result.
    package func sendRequest(
        _ method: String, _ name: String?, _ query: [(name: String, value: String)] = [],
        body: [UInt8] = [], range: Range<Int>? = nil, expecting result: String? = nil,
        stopping: StopSignal
    ) throws(S3Error) -> HTTPClient.Response {
        throttle.enter()
        defer { throttle.leave() }
        var retries = 0
        var limit = Self.retriesMax
        while true {
            do throws(S3Error) {
                let response = try throttle.attempt { () throws(S3Error) in
                    try sendRequestOnce(
                        method, name, query, body: body, range: range,
                        timeoutsMax: failsFast || method == "GET"
                            ? Self.shortTimeoutsMax : Self.timeoutsMax,
                        stopping: stopping)
                }
                if let result,
                    !String(decoding: response.body, as: UTF8.self).contains("<\(result)")
                {
                    throw S3Error.refused(S3Refusal(response, lacking: result, isTransient: true))
                }
                return response
            } catch {
                if error.isThrottling, method == "GET" { limit = Self.throttledRetriesMax }
                guard error.isRetryable, !failsFast, retries < limit else { throw error }
                onRetry(error)
                let mean = min(Self.backoffNanosecondsMin << retries, Self.backoffNanosecondsMax)
                // Jitter keeps requests that failed together from returning together.
                let pause = mean / 100 * UInt64.random(in: 75...125)
                guard stopping.pause(until: MonotonicClock.nanoseconds + pause) else {
                    throw .stopped
                }
                retries += 1
            }
        }
    }

    private static let retriesMax = 5
    /// Higher, because a restore fails if any one of its thousands of reads does.
    private static let throttledRetriesMax = 12
    private static let backoffNanosecondsMin: UInt64 = 500_000_000
    private static let backoffNanosecondsMax: UInt64 = 8_000_000_000

    private func sendRequestOnce(
        _ method: String, _ name: String?, _ query: [(name: String, value: String)] = [],
        body: [UInt8] = [], range: Range<Int>? = nil, timeoutsMax: Int = S3Bucket.timeoutsMax,
        replacementKey: AccessKey? = nil, stopping: StopSignal
    ) throws(S3Error) -> HTTPClient.Response {
        let path =
            root + "/" + S3Signature.encoded(name.map { location.prefix + $0 } ?? "", allowing: "/")
        let key =
            if let replacementKey { replacementKey } else {
                try credentials.key(stopping: stopping)
            }
        let now = WallTime.now().compact
        let bodyDigest = SHA256.text(SHA256.of(body))
        var headers = [
            ("host", target.hostHeader), ("x-amz-content-sha256", bodyDigest), ("x-amz-date", now),
        ]
        // Buckets with Object Lock require Content-MD5.
        if method == "PUT", let checksum = MD5.of(body) {
            headers.append(("content-md5", Base64.text(checksum)))
        }
        if !key.sessionToken.isEmpty { headers.append(("x-amz-security-token", key.sessionToken)) }
        if method == "PUT" && query.isEmpty || query.first?.name == "uploads" {
            headers += encryptionHeaders
        }
        headers.sort { $0.0 < $1.0 }
        let signature = S3Signature(keyID: key.id, secret: key.secret, region: region)
        let request = S3Signature.Request(
            method: method, path: path, query: query, headers: headers, bodyDigest: bodyDigest)
        headers.append(("authorization", signature.authorization(of: request, at: now)))
        if let range {
            headers.append(("range", "bytes=\(range.lowerBound)-\(range.upperBound - 1)"))
        }
        let response: HTTPClient.Response
        do throws(ClientError) {
            let signed = HTTPClient.Request(
                method: method,
                path: query.isEmpty ? path : "\(path)?\(S3Signature.encoded(query))",
                headers: headers.filter { $0.0 != "host" }, body: body, timeoutsMax: timeoutsMax,
                bytesMax: DirectoryArchive.fileBytesMax)
            response = try connections.send(signed) { !stopping.isTriggered }
        } catch {
            throw stopping.isTriggered ? .stopped : .connection(error)
        }
        // An error that occurs after the status was sent is in the body, except for a GET, whose body is the object.
        let hasError = method != "GET" && Self.element("Code", of: response.body) != nil
        guard (200..<300).contains(response.status), !hasError else {
            if S3Refusal(response).cause == .staleKey, replacementKey == nil {
                // Retry with a fresh key, so that a rotated or revoked key does not fail the whole upload.
                credentials.invalidate(key)
                let fresh = try credentials.key(stopping: stopping)
                if fresh != key {
                    return try sendRequestOnce(
                        method, name, query, body: body, range: range,
                        timeoutsMax: timeoutsMax,
                        replacementKey: fresh, stopping: stopping)
                }
            }
            throw .refused(S3Refusal(response, note: credentials.reloadNote))
        }
        return response
    }

    /// The number of 5 s read timeouts before a request fails; high because assembling many parts is slow.
    private static let timeoutsMax = 60
    private static let shortTimeoutsMax = 3

    /// The text of the first XML element with this name; nil if there is none.
    static func element(_ name: String, of document: [UInt8]) -> String? {
        elements(name, of: document).first
    }

    /// The texts of all XML elements with this name, which must not be nested in each other.
    package static func elements(_ name: String, of document: [UInt8]) -> [String] {
        let open = Array("<\(name)>".utf8)
        let close = Array("</\(name)>".utf8)
        var texts: [String] = []
        var start: Int? = nil
        for position in document.indices where document[position] == UInt8(ascii: "<") {
            if document[position...].starts(with: open) {
                start = position + open.count
            } else if document[position...].starts(with: close), let textStart = start.take() {
                texts.append(String(decoding: document[textStart..<position], as: UTF8.self))
            }
        }
        return texts
    }
}
