// SourceLinks.swift: chooses the connection on which one member relays.
// Belongs here: when and where to dial. Never here: a connection's own calls (SourceLink.swift), clients' requests.
//
// A connection that is overdue is not closed. Others are dialed beside it, and the first that responds is used. A hung
// member thus costs about a second, and a source that is merely slow fails no request.

internal import Etcd
internal import Member
internal import Settings

final class SourceLinks {
    /// How long one endpoint has before the next is dialed as well, and the pause after a failure.
    private static let dialMilliseconds: UInt64 = 200
    /// Each refusal in a row adds this pause, because it may have cost the source a password hash.
    private static let refusalMilliseconds: UInt64 = 1000
    private static let refusalsMax: UInt64 = 5
    /// An endpoint may be a load balancer, which leads the next connection to another member.
    private static let candidatesPerEndpointMax = 3

    private var settings: StandbySettings
    private unowned let host: any RelayHost
    private(set) var current: SourceLink?
    private var candidates: [SourceLink] = []
    /// Links that take no further call, but have open ones.
    private var retired: [SourceLink] = []
    /// Never iterated.
    private var pauses: [EndpointURL: (until: Tick, refusals: UInt64)] = [:]
    private var next = (index: 0, dial: Tick(milliseconds: 0))
    /// Why the last connection has failed; a refusal outranks an outage, which says less.
    private var lastFailure: (endpoint: EndpointURL, failure: StandbyFailure)?
    /// Whether the current link responds in time, and since when that is so.
    private(set) var period: (isConnected: Bool, since: Tick)

    init(_ settings: StandbySettings, host: any RelayHost) {
        self.settings = settings
        self.host = host
        period = (false, host.now)
    }

    var all: [SourceLink] { retired + [current].compactMap { $0 } + candidates }

    /// The link for new calls.
    var ready: SourceLink? { period.isConnected && current?.isReady == true ? current : nil }

    /// Why no link is ready.
    var failureText: String {
        if let current { return "\(current.endpoint): \(SourceLink.silence)" }
        return lastFailure.map { "\($0.endpoint): \($0.failure)" } ?? "no response"
    }

    /// Retires all links, so that the next update dials with these settings.
    func replace(with settings: StandbySettings) {
        self.settings = settings
        pauses = [:]
        for link in all { link.retire(.interrupted, now: host.now) }
    }

    /// Replaces the links that have failed or are overdue.
    ///
    /// - Parameter isInUse: whether a link has open calls.
    func update(
        _ endpoints: @autoclosure () -> [EndpointURL], witness: Int64, isInUse: (SourceLink) -> Bool
    ) {
        let now = host.now
        for link in [current].compactMap({ $0 }) + candidates {
            if let failure = link.failure { note(failure, at: link.endpoint) }
        }
        candidates.removeAll { $0.failure != nil }
        var isOverdue = current?.isOverdue(at: now) ?? true
        #if SIMULATION
            if StandbyBug.hungMemberKept.isPlanted { isOverdue = current == nil }
        #endif
        let successor = candidates.first(where: \.isReady)
        if current?.failure != nil || isOverdue && successor != nil {
            current?.retire(SourceLink.silence, now: now)
            retired += [exchange(&current, with: successor)].compactMap { $0 }
            isOverdue = current == nil
        }
        retired.removeAll { !isInUse($0) }
        if period.isConnected == isOverdue { period = (!isOverdue, now) }
        guard let current, !isOverdue else { return dial(endpoints(), witness: witness) }
        guard !candidates.isEmpty || lastFailure != nil else { return }
        candidates = []
        pauses = [:]
        lastFailure = nil
        next = ((endpoints().firstIndex(of: current.endpoint) ?? -1) + 1, now)
    }

    private func note(_ failure: StandbyFailure, at endpoint: EndpointURL) {
        next.dial = host.now
        // The witness or the settings have changed, which is no fault of the member.
        guard failure != .interrupted else { return next.index = 0 }
        let refusals = failure.isOutage ? 0 : pauses[endpoint]?.refusals ?? 0
        let pause =
            Self.dialMilliseconds + min(refusals, Self.refusalsMax) * Self.refusalMilliseconds
        pauses[endpoint] = (
            host.now.advanced(milliseconds: pause), failure.isOutage ? 0 : refusals + 1
        )
        if !failure.isOutage || lastFailure?.failure.isOutage != false
            || lastFailure?.endpoint == endpoint
        {
            lastFailure = (endpoint, failure)
        }
    }

    private func dial(_ endpoints: [EndpointURL], witness: Int64) {
        let now = host.now
        guard now >= next.dial else { return }
        for index in next.index..<next.index + endpoints.count {
            let endpoint = endpoints[index % endpoints.count]
            let dialed = candidates.filter { $0.endpoint == endpoint }
            guard now >= pauses[endpoint]?.until ?? now,
                dialed.count < Self.candidatesPerEndpointMax,
                dialed.allSatisfy({ $0.isOverdue(at: now) })
            else { continue }
            candidates.append(
                SourceLink(
                    connection: host.connect(to: endpoint), to: endpoint, witness: witness,
                    settings: settings, now: now))
            next = (index + 1, now.advanced(milliseconds: Self.dialMilliseconds))
            return
        }
    }
}
