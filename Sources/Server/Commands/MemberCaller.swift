// MemberCaller.swift: a command that speaks with members at their peer URLs.
// Belongs here: whom it asks, as whom, and for how long. Never here: what it asks for (MembersCommand.swift).

internal import Etcd
internal import Logging
internal import Machine
internal import Member
internal import NIOPosix
internal import Offline
internal import Settings
internal import Storage
internal import Transport

/// Asks members for a command; the process ends with it.
struct MemberCaller {
    let configuration: Configuration
    private let questions: PeerRequests
    private let deadline: UInt64

    private static let pauseNanoseconds: UInt64 = 500_000_000

    init(_ flags: CommandFlags) throws(OfflineError) {
        configuration = try flags.configuration(environment: environment())
        let wait = try flags.duration("wait")
        deadline = MonotonicClock.nanoseconds + UInt64(max(0, wait.milliseconds)) * 1_000_000
        let logger = Logger(label: "martlet") { _ in SwiftLogNoOpLogHandler() }
        do {
            let tls = try configuration.loadedPeerTLS { _ in }
            let client = BootstrapClient(
                name: configuration.name, group: MultiThreadedEventLoopGroup(numberOfThreads: 1),
                tls: tls, logger: logger)
            questions = PeerRequests(client: client, gate: try configuration.ownProof())
        } catch {
            throw .refused("\(error)")
        }
    }

    /// The member that a word leads to, and the first address at which it answers; nil if nobody does.
    func answer(
        of seeds: MemberSeeds, calledBy word: String
    ) throws(OfflineError) -> (place: MemberSeeds.Place, seat: ParticipantResponse)? {
        var faults: [String] = []
        let places = seeds.places(like: likeness, names: SystemNames(), faults: &faults)
        let found = places.compactMap { place in questions.seat(at: place).map { (place, $0) } }
        // A cluster of whoever happened to answer first would serve at once, and the others join it.
        guard Set(found.map(\.1.name)).count <= 1 else {
            throw .refused(
                "\(word) resolves to several members: list each initial member separately")
        }
        return found.first
    }

    /// With certificates members speak TLS.
    private var likeness: EndpointURL {
        let own = configuration.initialAdvertisePeerURLs.first
        let isSecure = configuration.peerTLS.isComplete || own?.scheme.isSecure == true
        return EndpointURL(
            scheme: isSecure ? .https : .http, host: "localhost", port: own?.port ?? 2380)
    }

    /// Gives an order to found; returns why it was not taken, or nil.
    func order(_ order: BootstrapProposal, at place: MemberSeeds.Place, _ seat: ParticipantResponse)
        -> String?
    {
        guard let bytes = questions.ask(.foundOrder, order.encoded(), at: place, seat),
            let answer = BootstrapProposalResponse(valid: bytes)
        else { return "\(seat.name) has not responded to the bootstrap request" }
        return answer.refusal.isEmpty ? nil : answer.refusal
    }

    /// Asks the members that run, one after the other, for something that goes through the log.
    func change(_ kind: PeerFrame, _ request: some WireMessage) -> RequestOutcome {
        var reasons: [String] = []
        let own =
            configuration.martletMembers.isEmpty
            ? MemberSeeds(at: configuration.initialAdvertisePeerURLs) : configuration.martletMembers
        for place in own.places(like: likeness, names: SystemNames(), faults: &reasons) {
            guard let seat = questions.seat(at: place), seat.state == .running else {
                reasons.append("no cluster is running at \(place)")
                continue
            }
            let outcome = questions.change(kind, request, at: place, seat)
            guard let reason = outcome.refusal else { return outcome }
            reasons.append("\(seat.name): \(reason)")
        }
        return .refused(reasons.joined(separator: "; "))
    }

    /// Waits before the next attempt, unless time is over.
    func pause(_ step: BootstrapStep) throws(OfflineError) {
        let now = MonotonicClock.nanoseconds
        guard now < deadline else {
            if case .wait(let reason) = step { throw .refused("timed out: \(reason)") }
            if case .noQuorum(let reason) = step { throw .refused(reason) }
            throw .refused("timed out: the members did not accept the bootstrap request")
        }
        _ = StopSignal().pause(until: now + Self.pauseNanoseconds)
    }
}
