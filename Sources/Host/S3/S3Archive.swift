// S3Archive.swift: an archive in a bucket.
// Belongs here: mapping archive files to objects. Never here: signing and sending requests (S3Bucket.swift).
// Source: Amazon S3 API Reference, ListObjectsV2, GetObject, PutObject, DeleteObject.

package import Backup
package import Machine
internal import Member
internal import Query
internal import Settings
internal import Transport

/// An archive whose files are the objects below a bucket prefix.
package final class S3Archive: ArchiveStore {
    private let bucket: S3Bucket
    private let root: String
    private let stopping: StopSignal
    private var prefetched: ArchivePrefetch?

    /// - Parameter root: the archive's path below the bucket prefix; either empty or ending with a slash.
    package init(_ bucket: S3Bucket, root: String, stopping: StopSignal = StopSignal()) {
        self.bucket = bucket
        self.root = root
        self.stopping = stopping
    }

    package var location: String { "\(bucket.location)\(root)" }

    package func list(_ folder: String, after: String, before: String?) throws(ArchiveError)
        -> [String]
    {
        let prefix = bucket.location.prefix + root + folder
        var names: [String] = []
        var position = after.isEmpty ? [] : [("start-after", prefix + after)]
        while true {
            let query = [("list-type", "2"), ("prefix", prefix), ("delimiter", "/")] + position
            let body = try withArchiveErrors(folder) { () throws(S3Error) in
                try bucket.sendRequest(
                    "GET", nil, query, expecting: "ListBucketResult", stopping: stopping
                )
                .body
            }
            let groups = S3Bucket.elements("CommonPrefixes", of: body).compactMap {
                S3Bucket.element("Prefix", of: Array($0.utf8))
            }
            let page = (S3Bucket.elements("Key", of: body) + groups).map(Self.unescaped)
                .filter { $0.hasPrefix(prefix) }
                .compactMap {
                    $0.dropFirst(prefix.count).split(separator: "/").first.map(String.init)
                }
            let wanted = page.filter { name in before.map { name < $0 } ?? true }
            names += wanted
            guard wanted.count == page.count, S3Bucket.element("IsTruncated", of: body) == "true"
            else { return names.filter { $0 > after }.sorted() }
            guard let token = S3Bucket.element("NextContinuationToken", of: body) else {
                throw .unavailable(
                    "\(location): the server truncated a listing without a continuation token")
            }
            position = [("continuation-token", Self.unescaped(token))]
        }
    }

    package func prefetch(_ files: [UpcomingFile]) {
        prefetched?.cancel()
        prefetched = ArchivePrefetch(files, threads: S3Throttle.Window.sizeMax) {
            [bucket, root] (path, stopping) throws(ArchiveError) in
            try S3Archive(bucket, root: root, stopping: stopping).read(path)
        }
    }

    package func read(_ path: String) throws(ArchiveError) -> [UInt8] {
        if let bytes = try prefetched?.take(path) { return bytes }
        return try withArchiveErrors(path) { () throws(S3Error) in
            try bucket.sendRequest("GET", root + path, stopping: stopping).body
        }
    }

    package func createFolder(_ path: String) {}

    package func write(_ path: String, _ bytes: [UInt8]) throws(ArchiveError) {
        try withArchiveErrors(path) { () throws(S3Error) in
            try bucket.put(bytes, as: root + path, stopping: stopping)
        }
    }

    package func remove(_ path: String) throws(ArchiveError) {
        guard !path.hasSuffix("/") else { return }
        do throws(ArchiveError) {
            _ = try withArchiveErrors(path) { () throws(S3Error) in
                try bucket.sendRequest("DELETE", root + path, stopping: stopping)
            }
        } catch .missing {
            return
        }
    }

    private func withArchiveErrors<Result>(
        _ path: String, _ body: () throws(S3Error) -> Result
    ) throws(ArchiveError) -> Result {
        do throws(S3Error) {
            return try body()
        } catch .stopped {
            throw .stopped
        } catch .refused(let refusal) where refusal.status == 404 && refusal.cause == .missingObject
        {
            throw .missing(file: location + path)
        } catch .refused(let refusal) where refusal.cause == .full {
            throw .full("\(location)\(path): \(ReadableText.line(refusal.reason))")
        } catch {
            throw .unavailable("\(location)\(path): \(ReadableText.line("\(error)"))")
        }
    }

    private static func unescaped(_ text: String) -> String {
        guard text.utf8.contains(UInt8(ascii: "&")) else { return text }
        let entities = [
            ("&lt;", "<"), ("&gt;", ">"), ("&quot;", "\""), ("&#34;", "\""), ("&apos;", "'"),
            ("&#39;", "'"),
            ("&amp;", "&"),
        ]
        return entities.reduce(text) { $0.replacing($1.0, with: $1.1) }
    }
}
