// Channel+State.swift: channel helpers that all protocols share.
// Belongs here: closing a channel, and querying its state. Never here: the data written to it.

import Glibc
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

    /// Whether TCP has output that waits for the network, not for the receiver; read this only on the event loop.
    var isNetworkBusy: Bool {
        guard let socket = self as? any SocketOptionProvider else { return false }
        // Linux's `struct tcp_info` as words, because glibc declares only its beginning. Fields that an older kernel
        // lacks stay zero, and a Unix socket fails the call.
        let info: EventLoopFuture<SIMD64<UInt32>> = socket.unsafeGetSocketOption(
            level: NIOBSDSocket.OptionLevel.tcp, name: NIOBSDSocket.Option(rawValue: TCP_INFO))
        var isBusy = false
        // The future is already complete, so the callback runs synchronously.
        info.assumeIsolated().whenSuccess { words in
            let segmentBytes = words[4]
            let unacknowledged = words[6]
            let unsentBytes = words[36]
            let windowBytes = words[57]
            // A segment that this host's own queue has dropped counts as unsent.
            isBusy = unacknowledged > 0 || (unsentBytes > 0 && windowBytes >= segmentBytes)
        }
        return isBusy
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
