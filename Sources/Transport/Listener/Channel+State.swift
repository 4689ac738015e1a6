// Channel+State.swift: channel helpers that all protocols share.
// Belongs here: closing a channel, and querying its state. Never here: the data written to it.

import NIOCore

extension Channel {
    /// Bytes that the socket has not accepted yet; read this only on the channel's event loop.
    var unwrittenBytes: Int {
        guard let syncOptions else { return 0 }
        do {
            return try syncOptions.getOption(.bufferedWritableBytes)
        } catch {
            // The channel is closed, so nothing is pending.
            return 0
        }
    }

    /// Whether the channel stays writable after the remote side half-closes; read this only on the event loop.
    var allowsHalfClosure: Bool {
        guard let syncOptions else { return false }
        do {
            return try syncOptions.getOption(.allowRemoteHalfClosure)
        } catch {
            // The channel is closed in both directions.
            return false
        }
    }

    /// Closes the channel in a separate task, for use in the completion callback of the last write.
    ///
    /// That callback runs during a flush, so closing there would queue the TLS close_notify alert and then lose it.
    func closeInNextTask() {
        eventLoop.execute { self.close(promise: nil) }
    }
}
