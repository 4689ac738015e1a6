// EndpointURL.swift: the listen and advertise URLs in etcd's flags.
// Belongs here: the URL grammar, and the extra rule for bind addresses. Never here: opening sockets.
// Source: etcd 3.7 (types.NewURLs, checkBindURLs, the client's translateEndpoint) and Go's net/url: scheme, host:port,
// no path; a bind host is an IP address or localhost. As in etcd 3.5.16, brackets are allowed around any host.

internal import Calls

/// One URL of a list such as `--listen-client-urls`.
package struct EndpointURL: Hashable, Sendable, CustomStringConvertible {
    package enum Scheme: String, Sendable, CaseIterable {
        case http, https, unix, unixs

        /// Whether the scheme uses TLS.
        package var isSecure: Bool { self == .https || self == .unixs }
        /// Whether the URL names a Unix socket file rather than a host and port.
        package var isUnix: Bool { self == .unix || self == .unixs }
    }

    package let scheme: Scheme
    /// The host without IPv6 brackets and with its zone decoded, or the path of a Unix socket.
    package let host: String
    /// The port; 0 for a Unix socket.
    package let port: Int
    /// The URL with a lowercase scheme, as used in member IDs and member lists.
    package let description: String

    package init(_ text: String) throws(ValueError) {
        let formatError = ValueError(
            expected: "URLs of the form scheme://host:port (http, https, unix or unixs)")
        let (name, tail) = text.splitOnce(at: ":")
        guard let scheme = Scheme(rawValue: name.lowercased()), let tail,
            tail.hasPrefix(scheme.isUnix ? "/" : "//")
        else { throw formatError }
        // An absolute path may follow the colon directly, as in unix:/run/etcd.sock.
        let rest = tail.dropFirst(tail.hasPrefix("//") ? 2 : 0)
        self.scheme = scheme
        description = "\(scheme.rawValue)://\(rest)"
        // Only a path may contain spaces and characters outside ASCII.
        guard !rest.isEmpty, rest.utf8.allSatisfy({ $0 >= 0x20 && $0 != 0x7F }),
            rest.prefix(while: { $0 != "/" }).allSatisfy({ $0.isASCII && $0 != " " })
        else { throw formatError }
        if scheme.isUnix {
            host = String(rest)
            port = 0
            return
        }
        guard !rest.utf8.contains(where: "/?#@".utf8.contains) else {
            throw ValueError(expected: "a URL without a path, query or user name")
        }
        let (parsedHost, parsedPort) = try Self.split(rest, else: formatError)
        host = parsedHost
        port = parsedPort
    }

    /// Parses a URL that may have whitespace around it.
    package init(trimming text: some StringProtocol) throws(ValueError) {
        var trimmed = String(text.drop { $0.isWhitespace })
        while trimmed.last?.isWhitespace == true { trimmed.removeLast() }
        try self.init(trimmed)
    }

    /// Parses a server's address in the forms that etcd's client accepts.
    ///
    /// The scheme is optional, the path of an HTTP URL is ignored, and `unix:PATH` names a socket.
    package init(endpoint text: String, defaultScheme: Scheme) throws(ValueError) {
        let (name, tail) = text.splitOnce(at: ":")
        let isUnix = Scheme(rawValue: name.lowercased())?.isUnix == true
        let url: String
        if let tail, tail.hasPrefix("//") {
            url = isUnix ? text : "\(name)://\(tail.dropFirst(2).prefix { $0 != "/" })"
        } else if let tail, isUnix, UInt16(tail) == nil {
            // With a port instead of a path, as in unix:2379, the name is that of a host.
            url = "\(name)://\(tail)"
        } else {
            url = "\(defaultScheme.rawValue)://\(text)"
        }
        try self.init(url)
    }

    /// Builds a URL from a host name or address that the caller has validated.
    package init(scheme: Scheme, host: String, port: Int) {
        self.scheme = scheme
        self.host = host
        self.port = port
        let name = host.contains(":") ? "[\(host)]" : host
        description = "\(scheme.rawValue)://\(name):\(port)"
    }

    /// Splits "host:port", "[v6]:port" or "[host]:port".
    private static func split(
        _ authority: Substring, else formatError: ValueError
    ) throws(ValueError) -> (String, Int) {
        guard let colon = authority.lastIndex(of: ":") else { throw formatError }
        var host = authority[..<colon]
        let digits = authority[authority.index(after: colon)...]
        guard digits.allSatisfy(\.isNumber), let port = UInt16(digits) else {
            throw ValueError(expected: "a port between 0 and 65535 after the host")
        }
        if host.hasPrefix("["), host.hasSuffix("]") {
            host = decodingZone(of: host.dropFirst().dropLast())
            let isPlain = !host.isEmpty && !host.contains { ":[]%".contains($0) }
            guard isPlain || IPAddressText.isV6(host) else { throw formatError }
        } else if host.contains(":") {
            throw ValueError(expected: "an IPv6 address in brackets, as in http://[::1]:2379")
        }
        return (String(host), Int(port))
    }

    /// Decodes the zone of an IPv6 address, which a URL introduces with `%25` (RFC 6874).
    ///
    /// A zone after a plain `%` is accepted too, so a number such as `%253` is the interface index 253, not 3.
    private static func decodingZone(of address: Substring) -> Substring {
        let zone = address.drop { $0 != "%" }
        guard zone.hasPrefix("%25"), !zone.dropFirst().allSatisfy(\.isNumber) else {
            return address
        }
        let decoded = PercentDecoding(ArraySlice(address.utf8), plusIsSpace: false)
        guard decoded.firstMalformed == nil, decoded.bytes.allSatisfy({ $0 > 0x20 && $0 < 0x7F })
        else { return address }
        return Substring(String(decoding: decoded.bytes, as: UTF8.self))
    }

    /// The host that a certificate must name; for a Unix socket named `host:port`, the part before the port.
    package var certificateHost: String {
        guard scheme.isUnix, let colon = host.lastIndex(of: ":") else { return host }
        return String(host[..<colon])
    }

    /// Whether a listener on this URL is reachable only from the local host.
    package var isLoopback: Bool {
        scheme.isUnix || host == "localhost" || host == "::1" || host.hasPrefix("127.")
    }

    /// Whether a listener can bind to this URL without a DNS lookup.
    package var isBindable: Bool {
        scheme.isUnix || host == "localhost" || IPAddressText.isAddress(host)
    }

    /// Parses a comma-separated list, dropping duplicates and whitespace; blank text yields an empty list.
    package static func list(_ text: String) throws(ValueError) -> [EndpointURL] {
        guard !text.allSatisfy(\.isWhitespace) else { return [] }
        var urls: [EndpointURL] = []
        for item in text.split(separator: ",", omittingEmptySubsequences: false) {
            let url = try EndpointURL(trimming: item)
            if !urls.contains(url) { urls.append(url) }
        }
        return urls
    }

    /// Parses a list of listen URLs.
    package static func bindList(_ text: String) throws(ValueError) -> [EndpointURL] {
        let urls = try list(text)
        guard urls.allSatisfy(\.isBindable) else {
            throw ValueError(
                expected: "an IP address or localhost as host (0.0.0.0 stands for all addresses)")
        }
        return urls
    }

    package static func advertisedList(_ text: String) throws(ValueError) -> [EndpointURL] {
        let urls = try list(text)
        guard urls.allSatisfy({ !$0.host.isEmpty }) else {
            throw ValueError(expected: "a host in each URL, so that others can connect to it")
        }
        return urls
    }
}

/// Validates the textual form of IP addresses.
package enum IPAddressText {
    package static func isAddress(_ text: some StringProtocol) -> Bool { isV4(text) || isV6(text) }

    /// Whether the text is four decimal octets without leading zeros.
    package static func isV4(_ text: some StringProtocol) -> Bool {
        let parts = text.split(separator: ".", omittingEmptySubsequences: false)
        return parts.count == 4
            && parts.allSatisfy { part in
                guard let number = UInt8(part) else { return false }
                return "\(number)" == part
            }
    }

    /// Whether the text is an IPv6 address, optionally with one "::", an IPv4 suffix and a zone.
    package static func isV6(_ text: some StringProtocol) -> Bool {
        let address = text.prefix { $0 != "%" }
        guard address.contains(":"), address.count == text.count || !text.hasSuffix("%") else {
            return false
        }
        let halves = String(address).splitOnce(at: "::")
        guard let head = groupCount(halves.0, mayEndInV4: halves.1 == nil) else { return false }
        guard let tailText = halves.1 else { return head == 8 }
        guard let tail = groupCount(tailText, mayEndInV4: true) else { return false }
        return head + tail <= 7
    }

    /// Counts the 16-bit groups in the text; returns nil if any group is invalid.
    private static func groupCount(_ text: String, mayEndInV4: Bool) -> Int? {
        guard !text.isEmpty else { return 0 }
        let groups = text.split(separator: ":", omittingEmptySubsequences: false)
        var count = 0
        for (index, group) in groups.enumerated() {
            if mayEndInV4, index == groups.count - 1, isV4(group) {
                count += 2
                continue
            }
            guard (1...4).contains(group.count), group.allSatisfy(\.isHexDigit) else { return nil }
            count += 1
        }
        return count
    }
}

extension String {
    /// Splits at the first occurrence of `separator`; the second part is nil if there is none.
    package func splitOnce(at separator: String) -> (String, String?) {
        guard let range = firstRange(of: separator) else { return (self, nil) }
        return (String(self[..<range.lowerBound]), String(self[range.upperBound...]))
    }
}

extension EndpointURL {
    /// Parses a URL, such as one from a member list; returns nil if it is invalid.
    package init?(valid text: String) {
        do throws(ValueError) {
            try self.init(text)
        } catch {
            return nil
        }
    }
}
