// ServiceRecord.swift: an SRV record, and how it is parsed from a DNS response.
// Belongs here: parsing the response, which is untrusted input. Never here: DNS queries (SystemResolver.swift).
// Source: RFC 2782.

internal import CResolver

package struct ServiceRecord: Equatable, Sendable {
    /// Lower values are preferred.
    let priority: UInt16
    /// A valid domain name, without a trailing dot.
    let host: String
    let port: UInt16

    /// More than any cluster has members, with headroom for CNAME and signature records.
    private static let recordsMax: Int32 = 256

    /// Parses the SRV records of a DNS response, sorted by priority, host and port.
    ///
    /// - Throws: `malformed` for a truncated or invalid response, `notFound` for one without SRV records.
    package static func list(_ response: [UInt8]) throws(LookupError) -> [ServiceRecord] {
        let count = martlet_dns_answer_count(response, Int32(clamping: response.count))
        guard (0...recordsMax).contains(count) else { throw .malformed }
        var records: [ServiceRecord] = []
        for index in 0..<count {
            guard let record = try ServiceRecord(response: response, index: index) else { continue }
            records.append(record)
        }
        guard !records.isEmpty else { throw .notFound }
        return records.sorted {
            ($0.priority, $0.host, $0.port) < ($1.priority, $1.host, $1.port)
        }
    }

    init(priority: UInt16, host: String, port: UInt16) {
        self.priority = priority
        self.host = host
        self.port = port
    }

    /// Parses the record at `index`; nil if it names no host.
    private init?(response: [UInt8], index: Int32) throws(LookupError) {
        var priority: UInt16 = 0
        var port: UInt16 = 0
        var name = [UInt8](repeating: 0, count: Int(MARTLET_DNS_NAME_BYTES))
        let result = martlet_srv_record(
            response, Int32(clamping: response.count), index, &priority, &port, &name)
        guard result >= 0 else { throw .malformed }
        let host = String(decoding: name.prefix { $0 != 0 }, as: UTF8.self)
        // A target of "." means that the service is not available.
        guard result > 0, host != "." else { return nil }
        guard DomainName.isValid(host) else { throw .malformed }
        self.init(priority: priority, host: host, port: port)
    }
}
