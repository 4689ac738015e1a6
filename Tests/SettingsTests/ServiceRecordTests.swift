// ServiceRecordTests.swift: SRV records out of the bytes of a name server's response.
// Belongs here: responses made by hand, whole, cut and hostile. Never here: what follows from them (DiscoveryTests).
// Source: RFC 1035 section 4, RFC 2782.

import Testing

@testable import Settings

@Suite struct ServiceRecordTests {
    /// A name as a message has it, without compression.
    private static func encode(_ name: String) -> [UInt8] {
        var bytes: [UInt8] = []
        for label in name.split(separator: ".") {
            bytes.append(UInt8(label.utf8.count))
            bytes += Array(label.utf8)
        }
        bytes.append(0)
        return bytes
    }

    /// Numbers of two bytes each.
    private static func words(_ numbers: Int...) -> [UInt8] {
        numbers.flatMap { number -> [UInt8] in
            [UInt8(truncatingIfNeeded: number >> 8), UInt8(truncatingIfNeeded: number)]
        }
    }

    /// The data of an SRV record.
    private static func service(_ priority: Int, _ port: Int, _ target: [UInt8]) -> [UInt8] {
        words(priority, 0, port) + target
    }

    private static let srv = 33
    private static let cname = 5

    /// A response to a query for `_etcd-server._tcp.example.com`, whose records all have that name.
    private static func response(
        _ records: [(type: Int, data: [UInt8])], flags: Int = 0x8180
    ) -> [UInt8] {
        var message = words(7, flags, 1, records.count, 0, 0)
        message += encode("_etcd-server._tcp.example.com")
        message += words(srv, 1)
        for record in records {
            // A pointer to the question's name, type, class IN, a minute to live, length.
            message += words(0xC00C, record.type, 1, 0, 60, record.data.count)
            message += record.data
        }
        return message
    }

    /// "n2" and a pointer to "example.com" in the question.
    private static let compressed: [UInt8] = [2, 0x6E, 0x32, 0xC0, 30]

    private func fault(_ response: [UInt8]) -> LookupError? {
        do throws(LookupError) {
            _ = try ServiceRecord.list(response)
            return nil
        } catch {
            return error
        }
    }

    @Test("response: SRV records are sorted by priority, compressed or not; others are ignored")
    func records() throws {
        let response = Self.response([
            (Self.cname, Self.encode("other.example.com")),
            (Self.srv, Self.service(1, 2380, Self.encode("n1.example.com"))),
            (Self.srv, Self.service(0, 65_535, Self.compressed)),
            (Self.srv, Self.service(0, 0, [0])),
        ])
        #expect(
            try ServiceRecord.list(response) == [
                ServiceRecord(priority: 0, host: "n2.example.com", port: 65_535),
                ServiceRecord(priority: 1, host: "n1.example.com", port: 2380),
            ])
    }

    @Test("response: without records, or with a lone dot for a host, there is no such service")
    func none() {
        #expect(fault(Self.response([])) == .notFound)
        #expect(fault(Self.response([(Self.srv, Self.service(0, 0, [0]))])) == .notFound)
    }

    @Test("response: one that is truncated anywhere, or flagged as truncated, is refused")
    func cut() {
        let records = [(type: Self.srv, data: Self.service(0, 2380, Self.encode("n1.example.com")))]
        let response = Self.response(records)
        for count in response.indices {
            #expect(fault(Array(response.prefix(count))) == .malformed, "\(count)")
        }
        #expect(fault(response) == nil)
        #expect(fault(Self.response(records, flags: 0x8380)) == .malformed)
    }

    @Test(
        "response: invalid host names, compression loops and names that overrun a record are refused"
    )
    func names() {
        let targets: [[UInt8]] = [
            [3, 0x61, 0x2E, 0x62, 0], [1, 0x2F, 0], [1, 0x2C, 0], [1, 0, 0], [1, 0xFF, 0],
            [0xC0, 65],
            [0xC0, 0xFF], [0xFF, 0xFF], [5, 0x61], [1, 0x61, 0, 0], [],
        ]
        for target in targets {
            let response = Self.response([(Self.srv, Self.service(0, 1, target))])
            #expect(fault(response) == .malformed, "\(target)")
        }
        #expect(fault(Self.response([(Self.srv, [0, 0, 0])])) == .malformed)
    }

    @Test("response: more records than any cluster has members are refused")
    func tooMany() {
        let record = (type: Self.srv, data: Self.service(0, 1, Self.compressed))
        #expect(fault(Self.response(Array(repeating: record, count: 256))) == nil)
        #expect(fault(Self.response(Array(repeating: record, count: 257))) == .malformed)
    }

    @Test("hostile: any change to one byte leaves a response that is parsed or refused")
    func hostile() {
        let response = Self.response([
            (Self.srv, Self.service(0, 2380, Self.encode("n1.example.com"))),
            (Self.srv, Self.service(0, 2380, Self.compressed)),
        ])
        var refusals = 0
        for place in response.indices {
            for value in [0, 1, 0x3F, 0x40, 0x7F, 0xC0, 0xFF] as [UInt8] {
                var changed = response
                changed[place] = value
                if fault(changed) != nil { refusals += 1 }
            }
        }
        #expect(refusals > response.count)
    }
}
