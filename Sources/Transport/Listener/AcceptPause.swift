// AcceptPause.swift: pauses accepting when the system is out of file descriptors or memory.
// Belongs here: the pause. Never here: connection limits (Acceptor.swift).
// Source: accept(2). The connection stays in the backlog, so the socket stays readable and NIO would retry at once.
// NIO's `AcceptBackoffHandler` does not help, because it only delays reads that are not already pending.

import Glibc
import NIOCore

/// The first handler of a listening socket, so the only errors that reach it are those of `accept`.
final class AcceptPause: ChannelInboundHandler {
    typealias InboundIn = any Channel

    private let allowance: ConnectionAllowance

    init(_ allowance: ConnectionAllowance) {
        self.allowance = allowance
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        if let error = error as? IOError, Self.isShortage(error.errnoCode) {
            pause(context.channel)
            allowance.acceptFailed(SystemErrorText.of(error))
        }
        context.fireErrorCaught(error)
    }

    // Failures to set the option are ignored: they mean that the socket has been closed.
    private func pause(_ channel: any Channel) {
        channel.setOption(.autoRead, value: false).whenFailure { _ in }
        channel.eventLoop.scheduleTask(in: .nanoseconds(Limits.acceptPauseNanoseconds)) {
            channel.setOption(.autoRead, value: true).whenFailure { _ in }
        }
    }

    private static func isShortage(_ code: CInt) -> Bool {
        [EMFILE, ENFILE, ENOBUFS, ENOMEM].contains(code)
    }
}
