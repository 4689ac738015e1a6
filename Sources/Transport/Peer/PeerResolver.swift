// PeerResolver.swift: resolves the host names of other members.
// Belongs here: lookups, cached addresses, waiting callers. Never here: connecting (PeerDialer.swift).
// getaddrinfo blocks while name servers are unresponsive. Each lookup therefore has its own thread, so that an
// unresponsive DNS zone delays only the connections to members in that zone.

internal import CProcess
import Dispatch
import Glibc
import NIOCore
import Synchronization

enum PeerResolverError: Error {
    /// The name has no address.
    case unknown
    /// An authoritative source says that the name has no address, so its cached addresses are out of date.
    case unassigned
    /// DNS did not respond in time.
    case timedOut
}

/// Resolves names, with at most one lookup in flight per name, and caches the latest results.
package final class PeerResolver: Sendable {
    /// A blocking lookup; on success it returns at least one address.
    typealias Lookup = @Sendable (String) -> Result<[SocketAddress], PeerResolverError>

    private struct Name {
        let host: String
        /// The result of the last successful lookup; empty before the first.
        var known: [SocketAddress] = []
        var isInFlight = false
        var waiting: [EventLoopPromise<[SocketAddress]>] = []
    }

    private let lookUp: Lookup
    private let names = Mutex<[Name]>([])

    init(lookUp: @escaping Lookup) {
        self.lookUp = lookUp
    }

    /// Creates a resolver that uses getaddrinfo only if `authority` returns nil instead of a host's IP addresses.
    package convenience init(authority: @escaping @Sendable (String) -> [String]?) {
        self.init(lookUp: { host in
            guard let addresses = authority(host)?.compactMap(Self.literal) else {
                return Self.systemAddresses(of: host)
            }
            return addresses.isEmpty ? .failure(.unassigned) : .success(addresses)
        })
    }

    /// Completes `promise` with at least one address of the host, without ports.
    ///
    /// Every call resolves the name again, since the member may have moved; cached addresses are used if the lookup
    /// fails or is slow. The caller can cancel the wait by completing the promise itself.
    func resolve(
        _ host: String, limits: PeerLimits, for promise: EventLoopPromise<[SocketAddress]>
    ) {
        if let address = Self.literal(host) {
            promise.succeed([address])
            return
        }
        let (known, startsLookup) = names.withLock { names -> ([SocketAddress], Bool) in
            let index = Self.entryIndex(of: host, in: &names)
            names[index].waiting.append(promise)
            let isFree = names.count { $0.isInFlight } < PeerBounds.lookupsMax
            let startsLookup = !names[index].isInFlight && isFree
            if startsLookup { names[index].isInFlight = true }
            return (names[index].known, startsLookup)
        }
        let wait = known.isEmpty ? limits.lookupNanoseconds : limits.lookupRefreshNanoseconds
        let end = promise.futureResult.eventLoop.scheduleTask(in: .nanoseconds(wait)) {
            () throws -> [SocketAddress] in
            guard !known.isEmpty else { throw PeerResolverError.timedOut }
            return known
        }
        // An event loop that shuts down fails its scheduled tasks, which also fails this promise.
        end.futureResult.cascade(to: promise)
        promise.futureResult.whenComplete { _ in
            end.cancel()
            self.removeWaiter(host, promise)
        }
        guard startsLookup else { return }
        // A new serial queue gets its own thread while it has work.
        DispatchQueue(label: "martlet.names").async {
            process_name_thread("name lookup")
            self.runLookups(from: host)
        }
    }

    private func removeWaiter(_ host: String, _ promise: EventLoopPromise<[SocketAddress]>) {
        names.withLock { names in
            guard let index = names.firstIndex(where: { $0.host == host }) else { return }
            names[index].waiting.removeAll { $0 == promise }
        }
    }

    private static func entryIndex(of host: String, in names: inout [Name]) -> Int {
        if let entryIndex = names.firstIndex(where: { $0.host == host }) { return entryIndex }
        if names.count >= PeerBounds.namesMax {
            let idle = names.firstIndex { !$0.isInFlight && $0.waiting.isEmpty }
            if let idle { names.remove(at: idle) }
        }
        names.append(Name(host: host))
        return names.count - 1
    }

    // MARK: On a lookup's thread

    /// Resolves a name, and then any names that are waiting because of the thread limit.
    private func runLookups(from first: String) {
        var next: String? = first
        while let host = next {
            let found = lookUp(host)
            let waiting = finish(host, found)
            for (promise, result) in waiting {
                promise.completeWith(result.mapError { $0 as any Error })
            }
            next = takeNext()
        }
    }

    /// Caches a lookup's result, and returns the waiting promises, each with the result to complete it with.
    private func finish(
        _ host: String, _ found: Result<[SocketAddress], PeerResolverError>
    ) -> [(EventLoopPromise<[SocketAddress]>, Result<[SocketAddress], PeerResolverError>)] {
        names.withLock { names in
            guard let index = names.firstIndex(where: { $0.host == host }) else { return [] }
            names[index].isInFlight = false
            if case .success(let addresses) = found { names[index].known = addresses }
            if case .failure(.unassigned) = found { names[index].known = [] }
            let known = names[index].known
            let waiting = names[index].waiting
            names[index].waiting = []
            return waiting.map { ($0, known.isEmpty ? found : .success(known)) }
        }
    }

    /// Claims the next name that has waiters but no lookup in flight.
    private func takeNext() -> String? {
        names.withLock { names in
            let index = names.firstIndex { !$0.isInFlight && !$0.waiting.isEmpty }
            guard let index else { return nil }
            names[index].isInFlight = true
            return names[index].host
        }
    }

    // MARK: Addresses

    /// Parses `host` as an IP address; nil if it is a host name.
    private static func literal(_ host: String) -> SocketAddress? {
        do {
            return try SocketAddress(ipAddress: host, port: 0)
        } catch {
            return nil
        }
    }

    /// Calls getaddrinfo, which blocks; the addresses have no port.
    static func systemAddresses(
        of host: String
    ) -> Result<[SocketAddress], PeerResolverError> {
        var hints = addrinfo()
        hints.ai_socktype = Int32(SOCK_STREAM.rawValue)
        var list: UnsafeMutablePointer<addrinfo>?
        let status = getaddrinfo(host, nil, &hints, &list)
        guard status == 0 else { return .failure(status == EAI_AGAIN ? .timedOut : .unknown) }
        defer { freeaddrinfo(list) }
        var found: [SocketAddress] = []
        var next = list
        while let entry = next?.pointee {
            if let address = Self.address(entry, host) { found.append(address) }
            next = entry.ai_next
        }
        return found.isEmpty ? .failure(.unknown) : .success(found)
    }

    private static func address(_ entry: addrinfo, _ host: String) -> SocketAddress? {
        guard let start = entry.ai_addr else { return nil }
        let raw = UnsafeRawPointer(start)
        switch entry.ai_family {
        case AF_INET: return SocketAddress(raw.load(as: sockaddr_in.self), host: host)
        case AF_INET6: return SocketAddress(raw.load(as: sockaddr_in6.self), host: host)
        default: return nil
        }
    }
}
