// HTTPDestination.swift: resolves redirects, and decides which credentials the redirected request keeps.
// Belongs here: resolving Location, the rules for credentials and TLS. Never here: sending (HTTPClient.swift).
// Source: RFC 9110 section 15.4, RFC 3986 section 5.2. As in etcd's discovery client, method and body never change.

internal import Calls

/// The parts of a request that a redirect changes.
struct HTTPDestination {
    var target: ClientTarget
    /// The percent-encoded path and query.
    var path: String
    var headers: [(String, String)]

    static let redirectStatuses = [301, 302, 303, 307, 308]
    /// The only headers that are forwarded to a different scheme, host or port.
    private static let crossOriginHeaders = ["accept", "content-type"]

    /// The destination that a `Location` header names.
    ///
    /// Errors never quote the location, because the path of a discovery URL is a secret.
    func redirected(to location: String) throws(ClientError) -> HTTPDestination {
        guard !location.isEmpty, location.utf8.allSatisfy({ $0 > 0x20 && $0 < 0x7f }) else {
            throw redirectError("an invalid location")
        }
        var reference = location.prefix { $0 != "#" }
        var isSecure = target.tls != nil
        let scheme = reference.prefix { !":/?".contains($0) }.lowercased()
        if reference.dropFirst(scheme.count).hasPrefix(":") {
            reference = reference.dropFirst(scheme.count + 1)
            guard ["http", "https"].contains(scheme), reference.hasPrefix("//") else {
                throw redirectError("a URL that is neither http nor https")
            }
            guard scheme == "https" || !isSecure else {
                throw redirectError("plain http from https")
            }
            isSecure = scheme == "https"
        }
        var next = self
        guard reference.hasPrefix("//") else {
            next.path = resolve(reference)
            return next
        }
        let authority = reference.dropFirst(2).prefix { $0 != "/" && $0 != "?" }
        let rest = reference[authority.endIndex...]
        next.path = rest.hasPrefix("/") ? String(rest) : "/\(rest)"
        let (host, port) = try split(authority, defaultPort: isSecure ? 443 : 80)
        if host == target.host.lowercased(), port == target.port, isSecure == (target.tls != nil) {
            return next
        }
        // A different origin gets no client certificate, and its own certificate is always verified.
        var tls = ClientTLS()
        tls.trustedCAFile = target.tls?.trustedCAFile ?? ""
        next.target = ClientTarget(host: host, port: port, tls: isSecure ? tls : nil)
        next.headers = headers.filter { Self.crossOriginHeaders.contains($0.0.lowercased()) }
        return next
    }

    /// The path and query of a reference that names no host.
    private func resolve(_ reference: Substring) -> String {
        guard !reference.isEmpty else { return path }
        let base = path.prefix { $0 != "?" }
        let own = reference.prefix { $0 != "?" }
        let query = reference[own.endIndex...]
        guard !own.isEmpty else { return "\(base)\(query)" }
        var segments = own.hasPrefix("/") ? [] : Array(base.split(separator: "/"))
        if !base.hasSuffix("/") { _ = segments.popLast() }
        let added = own.dropFirst(own.hasPrefix("/") ? 1 : 0)
            .split(separator: "/", omittingEmptySubsequences: false)
        for segment in added where segment != "." {
            if segment == ".." { _ = segments.popLast() } else { segments.append(segment) }
        }
        if added.last == "." || added.last == ".." { segments.append("") }
        return "/\(segments.joined(separator: "/"))\(query)"
    }

    private func split(
        _ authority: Substring, defaultPort: Int
    ) throws(ClientError) -> (host: String, port: Int) {
        let isBracketed = authority.hasPrefix("[")
        let host =
            isBracketed
            ? authority.dropFirst().prefix { $0 != "]" } : authority.prefix { $0 != ":" }
        let rest = authority[host.endIndex...].dropFirst(isBracketed ? 1 : 0)
        let port = rest.isEmpty ? defaultPort : rest.hasPrefix(":") ? Int(rest.dropFirst()) : nil
        guard !host.isEmpty, host.allSatisfy({ $0.isLetter || $0.isNumber || "-._:".contains($0) }),
            isBracketed == authority.contains("]"), let port, (1...65_535).contains(port)
        else { throw redirectError("an invalid host or port") }
        return (host.lowercased(), port)
    }

    private func redirectError(_ what: String) -> ClientError {
        .refused(RPCStatus(.failedPrecondition, "\(target.authority) redirects to \(what)"))
    }
}
