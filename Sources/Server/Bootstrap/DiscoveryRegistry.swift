// DiscoveryRegistry.swift: registers a new member with a discovery service and waits for the other initial members.
// Belongs here: registering, waiting, retrying. Never here: the protocols (DiscoveryRegistry+V2.swift,
// DiscoveryRegistry+V3.swift), choosing the initial members (InitialMemberList.swift).
// Source: etcd registers, then watches the service. Martlet relists after each event, and periodically without one, so
// it depends on neither the service's history nor its watches.

internal import Calls
internal import Etcd
internal import Logging
internal import Machine
internal import Settings
internal import Transport

/// A discovery service, which keeps registrations in order.
protocol DiscoveryRegistry {
    /// Where the service is, for logs and errors: without the token, which is a secret.
    var location: String { get }
    /// The number of initial members, as text; nil if the discovery token is unknown.
    func size() throws(RegistryRequestError) -> String?
    func registrations() throws(RegistryRequestError) -> [Registration]
    /// Registers a member, whose id must not be registered yet.
    func register(id: String, text: String) throws(RegistryRequestError)
    /// Waits for a registration later than `order`; also returns after a timeout, or if the service cannot watch.
    func awaitRegistration(after order: Int64)
}

enum RegistryRequestError: Error {
    /// A transient failure; the request is retried.
    case unreachable(String)
    case permanent(RegistryError)

    /// Classifies a client error as transient or permanent.
    init(_ error: ClientError) {
        switch error {
        case .connection, .protocolError: self = .unreachable("\(error)")
        case .tls: self = .permanent(.refused("\(error)"))
        case .refused(let status)
        where status.code == .unavailable || status.code == .deadlineExceeded:
            self = .unreachable("\(error)")
        case .refused: self = .permanent(.refused("\(error)"))
        }
    }
}

/// Finds the initial members of this member's cluster.
struct RegistrySession {
    let configuration: Configuration
    let registry: any DiscoveryRegistry
    let logger: Logger

    /// The minimum interval between polls of the service.
    private static let pauseNanoseconds: UInt64 = 500_000_000
    private static let reportIntervalNanoseconds: UInt64 = 5_000_000_000

    /// The initial members, which include this one unless it came too late; blocks until all have registered.
    func initialMembers() throws(RegistryError) -> [InitialMember] {
        let own = configuration.ownRegistration
        var hasRegistered = false
        var nextReport: UInt64 = 0
        while true {
            let attemptStart = MonotonicClock.nanoseconds
            var state: String
            var last: Int64?
            do throws(RegistryRequestError) {
                guard let text = try registry.size() else {
                    throw .permanent(.unknownToken(registry.location))
                }
                let size = try wrappingErrors(in: RegistryRequestError.permanent) {
                    () throws(RegistryError) in
                    try InitialMemberList.size(text)
                }
                let known = try registry.registrations()
                if let found = known.first(where: { $0.id == own.id }), found.text != own.text {
                    throw .permanent(.conflictingRegistration(found))
                }
                let list = try wrappingErrors(in: RegistryRequestError.permanent) {
                    () throws(RegistryError) in
                    try InitialMemberList(known, size: size)
                }
                switch list {
                case .complete(let members): return members
                case .incomplete(let found):
                    state = "\(found) of \(size) members have registered"
                    // A stale response may lack this member's registration, so `hasRegistered` prevents a second one.
                    if !hasRegistered, !known.contains(where: { $0.id == own.id }) {
                        try registry.register(id: own.id, text: own.text)
                        hasRegistered = true
                        continue
                    }
                    last = known.map(\.order).max()
                }
            } catch {
                switch error {
                case .permanent(let error): throw error
                case .unreachable(let reason): state = reason
                }
            }
            if MonotonicClock.nanoseconds >= nextReport {
                nextReport = MonotonicClock.nanoseconds + Self.reportIntervalNanoseconds
                logger.info(
                    "waiting for the initial members to register",
                    metadata: ["at": "\(registry.location)", "state": "\(state)"])
            }
            if let last { registry.awaitRegistration(after: last) }
            _ = StopSignal().pause(until: attemptStart + Self.pauseNanoseconds)
        }
    }
}
