// Connection.swift: one client connection through the proxy.
// Belongs here: forwarding, withholding and resetting. Never here: when that happens (Injector.swift).
// Invariant: no message is altered or injected, so a client sees only what a real server and network could produce.

import SimulationShared

final class Connection {
    /// The traffic that the proxy withholds.
    enum Hold {
        case nothing
        /// The messages of one call.
        case stream(Call)
        /// Everything from the first byte of a call's response.
        case fromResponse(Call)
        /// Everything, in both directions.
        case everything
    }

    let number: Int
    let client: Client
    let member: Member
    private(set) var isOpen = true
    /// The calls that have not ended.
    private(set) var calls: [ObjectIdentifier: Call] = [:]
    private(set) var lastRequest = Moment.zero
    private(set) var withheld: [Segment] = []
    /// Bytes from the client that were discarded while `hold` was `.everything`.
    private(set) var discardedBytes = 0
    var hold = Hold.nothing

    private let outer: DelayLine
    private let inner: DelayLine
    private unowned let proxy: Proxy
    private var observer: (any Observer)?
    private var memberHasClosed = false

    var name: String { "connection \(number) to \(member.name)" }

    init(
        _ number: Int, of client: Client, to member: Member, _ ends: (DelayLine, DelayLine),
        in: Proxy
    ) {
        self.number = number
        self.client = client
        self.member = member
        proxy = `in`
        (outer, inner) = ends
    }

    /// Forwards until either side closes; `first` holds the bytes already read from the client.
    func run(_ observer: any Observer, first: [UInt8]) async {
        self.observer = observer
        Task { await forwardResponses() }
        var next: [UInt8]? = first
        while let bytes = next {
            await proxy.waitWhilePaused()
            for observation in self.observer?.readFromClient(bytes, on: self) ?? [] where isOpen {
                report(observation)
                if case .request(let call, _) = observation { await proxy.intercept(call) }
            }
            if case .everything = hold {
                discardedBytes += bytes.count
            } else {
                await inner.socket.write(bytes)
            }
            next = await outer.read()
        }
        close(.canceled)
    }

    private func forwardResponses() async {
        while let bytes = await inner.read(), let observer {
            var output: [UInt8] = []
            for segment in observer.readFromMember(bytes) { route(segment, to: &output) }
            await outer.socket.write(output)
        }
        memberHasClosed = true
        if case .everything = hold { return }
        if withheld.isEmpty { close(.broken) }
    }

    private func route(_ segment: Segment, to output: inout [UInt8]) {
        switch hold {
        case .everything: return withheld.append(segment)
        case .fromResponse(let call) where segment.call === call || !withheld.isEmpty:
            return withheld.append(segment)
        case .stream(let call) where segment.call === call:
            if segment.canBeOvertaken { return withheld.append(segment) }
            // This segment, such as the stream's trailers, cannot be delayed, so deliver the withheld ones first.
            deliverWithheld(to: &output)
        default: break
        }
        deliver(segment, to: &output)
    }

    private func deliver(_ segment: Segment, to output: inout [UInt8]) {
        output += segment.bytes
        for observation in segment.observations { report(observation) }
    }

    private func deliverWithheld(to output: inout [UInt8]) {
        for segment in withheld { deliver(segment, to: &output) }
        withheld = []
    }

    private func report(_ observation: Observation) {
        let call = observation.call
        let key = ObjectIdentifier(observation.call)
        switch observation {
        case .request(_, let message):
            call.request = message
            calls[key] = call
            lastRequest = .now
            call.waitingSince = call.waitingSince ?? .now
        case .response:
            guard calls[key] != nil else { return }
            call.waitingSince = nil
        case .ended: guard calls.removeValue(forKey: key) != nil else { return }
        }
        proxy.report(observation)
    }

    /// Delivers the withheld segments, and stops withholding; it does not wait, because the client may never read them.
    func release() {
        var output: [UInt8] = []
        hold = .nothing
        deliverWithheld(to: &output)
        let mustClose = memberHasClosed
        outer.socket.send(output) {
            if mustClose { Task { @MainActor in self.close(.broken) } }
        }
    }

    /// Resets the connection as a failed host or a firewall would; withheld segments are lost.
    func reset() {
        outer.socket.reset()
        close(.broken)
    }

    private func close(_ ending: Call.Ending) {
        guard isOpen else { return }
        for call in calls.values.sorted(by: { $0.began < $1.began }) {
            report(.ended(call, ending))
        }
        isOpen = false
        observer = nil
        withheld = []
        hold = .nothing
        outer.close()
        inner.close()
        proxy.closed(self, byClient: ending == .canceled)
    }
}
