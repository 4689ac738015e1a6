// SourceChannel.swift: a standby's gRPC connection to a member of its source.
// Belongs here: passing calls to an event loop, and their outcomes back. Never here: which calls are made (Standby).

internal import Calls
internal import Etcd
internal import Member
internal import NIOCore
internal import NIOPosix
internal import Settings
internal import Standby
internal import Synchronization
internal import Transport

/// Used by one thread, which may be its event loop.
final class SourceChannel: SourceConnection, GRPCChannelObserver, Sendable {
    private struct Inbox {
        var replies: [(number: UInt64, outcome: RequestOutcome)] = []
        var byteCount = 0
        var failure: StandbyFailure?
    }

    // The loops start with their first use and are never stopped, because a DNS lookup may outlast its node.
    static let relayLoop = MultiThreadedEventLoopGroup.named("forwarding loop").next()
    static let followerLoop = MultiThreadedEventLoopGroup.named("standby loop").next()

    /// The size of the responses that may wait for `receive` before the connection is no longer read.
    private static let inboxBytesMax = 2 << 20

    private let loop: any EventLoop
    private let channel: GRPCChannel
    private let timeoutMilliseconds: Int?
    private let inbox = Mutex(Inbox())
    private let notify: @Sendable () -> Void

    /// - Parameters:
    ///   - timeoutMilliseconds: the deadline that the source enforces for each call.
    ///   - notify: called on the loop when `receive` has news.
    init(
        to target: ClientTarget, on loop: any EventLoop, windowBytes: Int32, messageBytesMax: Int,
        timeoutMilliseconds: Int? = nil, notify: @escaping @Sendable () -> Void
    ) {
        self.loop = loop
        self.timeoutMilliseconds = timeoutMilliseconds
        self.notify = notify
        channel = GRPCChannel(to: target, on: loop)
        loop.execute {
            self.channel.open(for: self, windowBytes: windowBytes, messageBytesMax: messageBytesMax)
        }
    }

    deinit { loop.execute { [channel] in channel.close() } }

    func send(_ number: UInt64, _ method: Method, _ message: [UInt8], token: String) {
        var request = GRPCChannel.Request(path: method.path, message: message)
        request.token = token
        request.timeoutMilliseconds = timeoutMilliseconds
        request.keepsSending = method.kind == .bidi
        request.hasSeveralResponses = method.isSourceStream
        request.requiresLeader = method == .watch
        loop.execute { [channel, request] in channel.send(number, request) }
    }

    func receive() throws(StandbyFailure) -> [(number: UInt64, outcome: RequestOutcome)] {
        let taken = inbox.withLock { inbox in
            defer {
                inbox.replies = []
                inbox.byteCount = 0
            }
            return inbox
        }
        if taken.byteCount > Self.inboxBytesMax {
            loop.execute { [channel] in channel.setReading(true) }
        }
        if let failure = taken.failure, taken.replies.isEmpty { throw failure }
        return taken.replies
    }

    private func add(_ outcome: RequestOutcome, of number: UInt64, bytes: Int = 0) {
        let (count, total) = inbox.withLock {
            $0.replies.append((number, outcome))
            $0.byteCount += bytes
            return ($0.replies.count, $0.byteCount)
        }
        if total > Self.inboxBytesMax { channel.setReading(false) }
        if count == 1 { notify() }
    }

    // MARK: GRPCChannelObserver

    func call(_ number: UInt64, received message: [UInt8]) {
        add(.message(message), of: number, bytes: message.count)
    }

    func call(_ number: UInt64, endedWith status: RPCStatus) { add(.failure(status), of: number) }

    func callWasDeclined(_ number: UInt64) { add(.notTaken, of: number) }

    func callWasOversized(_ number: UInt64) { add(.failure(.oversized), of: number) }

    func channelFailed(_ reason: String) {
        inbox.withLock { $0.failure = .disconnected(reason) }
        notify()
    }
}
