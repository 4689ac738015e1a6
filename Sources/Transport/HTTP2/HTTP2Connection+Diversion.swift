// HTTP2Connection+Diversion.swift: a connection that opens while the server turns clients away.
// Belongs here: withholding the handshake, and refusing requests. Never here: the switch (ClientDiversion.swift).
// gRPC's libraries use a connection only once they have the server's SETTINGS, whereas HTTP probes and Martlet's
// commands send their request at once. The server therefore says nothing until it sees a diagnostic request.

import CNGHTTP2
import NIOCore

extension HTTP2Connection {
    /// How long a first request may take; a client behind a load balancer then tries again, and gets another server.
    private static let holdTime = TimeAmount.milliseconds(500)
    /// A client on the server's host, such as kubeadm's API server, usually has no other endpoint.
    ///
    /// Each failure would lengthen its back-off, whereas a connection that waits is served as soon as the server
    /// recovers. Before the client gives up, a handshake and a GOAWAY make it connect again, which is no failure.
    private static let localHoldTime = TimeAmount.seconds(10)

    func holdIfDiverting(_ channel: any Channel) {
        guard loop.diversion.isOn else { return }
        isRestricted = true
        let host = channel.localAddress?.ipAddress
        let isLocal = host.map { ["127.0.0.1", "::1", "::ffff:127.0.0.1"].contains($0) } ?? true
        hold = loop.eventLoop.scheduleTask(in: isLocal ? Self.localHoldTime : Self.holdTime) {
            guard isLocal else { return channel.close(promise: nil) }
            self.session?.goAway(NGHTTP2_NO_ERROR, debugText: "not_serving")
            self.closesAfterFlush = true
            self.endHold()
        }
    }

    func endHold() {
        guard let task = hold.take() else { return }
        task.cancel()
        loop.markDirty(self)
    }

    /// Whether to serve the request whose headers have just arrived; if not, the connection closes.
    func admitsRestricted() -> Bool {
        let isRefused =
            headers.methodIndex.map { loop.diversion.isOn && !methods.areDiagnostic[$0] }
            ?? loop.diversion.refuses(path: String(headers.extras.path.prefix { $0 != "?" }))
        // A draining connection is from an earlier period, and its client is leaving anyway.
        guard isRefused, !isDraining else {
            endHold()
            return true
        }
        closesAfterFlush = true
        return false
    }
}
