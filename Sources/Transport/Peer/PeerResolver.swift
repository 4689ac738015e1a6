// PeerResolver.swift: where other members' names lead, as the C library looks them up.
// Belongs here: lookups, the last answers, who waits for which. Never here: connecting (PeerDialer.swift).
// getaddrinfo waits for as long as the name servers are silent. So every lookup has a thread of its own: a zone that
// does not answer holds up the way to its own members alone.

import Dispatch
import NIOCore
import Synchronization

#if canImport(Glibc)
    import Glibc
#elseif canImport(Musl)
    import Musl
#endif

/// Why there is no address for a name.
enum PeerResolverError: Error {
    /// DNS has none.
    case unknown
    /// DNS has not answered.
    case timedOut
}

/// Looks names up, each once at a time, and remembers the last answers.
final class PeerResolver: Sendable {
    /// Asks for the addresses of a name, at least one; blocks.
    typealias Lookup = @Sendable (String) -> Result<[SocketAddress], PeerResolverError>

    private struct Name {
        let host: String
        /// The last answer; empty before the first.
        var known: [SocketAddress] = []
        var isInFlight = false
        var waiting: [EventLoopPromise<[SocketAddress]>] = []
    }

    /// The names of this process, which outlive a member that begins anew within it.
    static let shared = PeerResolver { host in PeerResolver.systemAddresses(of: host) }

    private let lookUp: Lookup
    private let names = Mutex<[Name]>([])

    init(lookUp: @escaping Lookup) {
        self.lookUp = lookUp
    }

    /// Fulfils `promise` with the host's addresses, at least one, without ports.
    ///
    /// A name is looked up anew each time, for its member may have moved; an earlier answer serves
    /// when the new one fails or is late. Who fulfils the promise first ends the wait.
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
        // A loop that ends fails its tasks, and so this wait.
        end.futureResult.cascade(to: promise)
        promise.futureResult.whenComplete { _ in
            end.cancel()
            self.removeWaiter(host, promise)
        }
        guard startsLookup else { return }
        // A serial queue has a thread of its own for as long as it has work.
        DispatchQueue(label: "martlet.names").async { self.runLookups(from: host) }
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

    /// Looks up a name, and then those for which there was no thread.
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

    /// Keeps an answer; returns who waits for it, and what each is told.
    private func finish(
        _ host: String, _ found: Result<[SocketAddress], PeerResolverError>
    ) -> [(EventLoopPromise<[SocketAddress]>, Result<[SocketAddress], PeerResolverError>)] {
        names.withLock { names in
            guard let index = names.firstIndex(where: { $0.host == host }) else { return [] }
            names[index].isInFlight = false
            if case .success(let addresses) = found { names[index].known = addresses }
            let known = names[index].known
            let waiting = names[index].waiting
            names[index].waiting = []
            return waiting.map { ($0, known.isEmpty ? found : .success(known)) }
        }
    }

    /// The next name that is waited for and not looked up yet.
    private func takeNext() -> String? {
        names.withLock { names in
            let index = names.firstIndex { !$0.isInFlight && !$0.waiting.isEmpty }
            guard let index else { return nil }
            names[index].isInFlight = true
            return names[index].host
        }
    }

    // MARK: Addresses

    /// The address that `host` spells out; nil if it is a name.
    private static func literal(_ host: String) -> SocketAddress? {
        do {
            return try SocketAddress(ipAddress: host, port: 0)
        } catch {
            return nil
        }
    }

    /// Asks the C library, and blocks; the addresses have no port.
    static func systemAddresses(
        of host: String
    ) -> Result<[SocketAddress], PeerResolverError> {
        var hints = addrinfo()
        #if canImport(Glibc)
            hints.ai_socktype = Int32(SOCK_STREAM.rawValue)
        #else
            hints.ai_socktype = SOCK_STREAM
        #endif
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
