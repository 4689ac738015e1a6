// PeerNetwork+Sending.swift: encodes and sends a turn's output for one peer.
// Belongs here: Raft messages, forwarded requests, responses. Never here: choosing the connection (PeerNetwork.swift).

internal import Etcd
internal import Host
internal import Logging
internal import Machine
internal import Member
internal import Raft
internal import Storage
internal import Transport

extension PeerNetwork {
    func frames(of messages: [Message]) -> [PeerFrame.Content] {
        let status = inbox.status
        return messages.map {
            (
                PeerFrame.raft.rawValue,
                RaftMessageFields($0, stamp: status.stamp(for: $0)).encoded()
            )
        }
    }

    /// Whether the member's release can read the log entries; logs a warning if not.
    ///
    /// The member may have been downgraded since the leader saw that all members accept the format.
    func canRead(_ traffic: PeerTraffic, on connection: PeerConnection?) -> Bool {
        guard let format = connection?.format, format < .newest,
            traffic.messages.contains(where: { $0.format > format })
        else { return true }
        olderReleaseWarning.log(
            "cannot send log entries to a member with an older release",
            ["member": "\(traffic.member.idText)"], at: MonotonicClock.now)
        return false
    }

    /// Sends responses to forwarded requests; if the queue is full, large ones are replaced with an error.
    ///
    /// A response is lost only if the connection closes, which the peer notices.
    func sendResponses(
        _ responses: [ForwardedResponse], on connection: PeerConnection, _ counts: PeerCounts?
    ) {
        var frames = ForwardFrames.frames(of: responses)
        var isSent = connection.send(frames, excess: queuedResponseBytes)
        if !isSent, connection.isOpen {
            frames = ForwardFrames.frames(of: responses.map(ForwardFrames.droppingIfLarge))
            isSent = connection.send(frames, excess: .max)
        }
        recordSend(isSent, frames, counts)
    }

    func send(_ beacon: HealthBeacon, on links: MemberLinks) {
        guard links.forward.connection?.version ?? 0 >= PeerFrame.forwardTakesBeacons else {
            return
        }
        let frames: [PeerFrame.Content] = [(PeerFrame.beacon.rawValue, beacon.encoded())]
        recordSend(links.forward.send(frames), frames, links.counts)
    }

    func recordSend(
        _ isSent: Bool, _ frames: [PeerFrame.Content], _ counts: PeerCounts?
    ) {
        guard let counts else { return }
        guard isSent else { return counts.sentFailures.increment(by: UInt64(frames.count)) }
        let bytes = frames.reduce(0) { $0 + $1.payload.count }
        counts.sentBytes.increment(by: UInt64(bytes))
    }

    func forward(
        _ requests: [ForwardedRequest], on link: PeerLink?, _ counts: PeerCounts?
    ) {
        let fields = requests.compactMap(ForwardedRequestFields.init)
        let limit = ForwardFrames.requestBytesMax
        let fitting = fields.filter { $0.message.count <= limit }
        let large = fields.filter { $0.message.count > limit }
        let version = link?.connection?.version ?? 0
        // The member may have been downgraded since the replica last learned its protocol version.
        var isSent =
            version >= PeerFrame.forwardChecksTerm || !requests.contains(where: \.needsTermCheck)
        let compresses = version >= PeerFrame.forwardTakesCompressed
        for (frame, sequences) in ForwardFrames.frames(of: fitting, compresses: compresses) {
            // After one frame fails, no later frame is sent, so that requests stay in order.
            isSent = isSent && link?.send([frame]) ?? false
            recordSend(isSent, [frame], counts)
            if !isSent { inbox.add(.forwardRefused(sequences)) }
        }
        guard !large.isEmpty else { return }
        inbox.add(
            .responses(
                large.map {
                    ForwardedResponse(
                        sequence: $0.sequence, index: .zero,
                        content: .failure(EtcdError.requestTooLarge.status))
                }))
    }
}
