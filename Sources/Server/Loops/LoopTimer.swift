// LoopTimer.swift: a timer that can be postponed without waking its event loop.
// Belongs here: when the timer fires. Never here: the work that it triggers.
// NIO's own timer wakes the loop at the earliest deadline that was ever scheduled, even if that was postponed since. A
// follower postpones its deadline with each heartbeat, so it would wake twice per heartbeat.

internal import CTimer
internal import Etcd
internal import Glibc
internal import Member
internal import NIOCore
internal import NIOPosix

final class LoopTimer: Sendable {
    fileprivate struct Setting {
        /// `LoopTimer.never` if the timer is disarmed.
        var deadline = LoopTimer.never
        /// When `deadline` last moved to a later time.
        var postponedAt = Tick(milliseconds: 0)
    }

    private let descriptor: CInt
    private let channel: any Channel
    private let setting: NIOLoopBoundBox<Setting>

    fileprivate static let never = Tick(milliseconds: .max)
    /// Deadlines beyond 139 years count as never, so that the conversion to nanoseconds cannot overflow.
    private static let millisecondsMax: UInt64 = 1 << 42
    /// The timer is postponed at most this often, because a busy loop would otherwise make a system call every turn.
    private static let postponeIntervalMilliseconds: UInt64 = 50
    /// The interval for a deadline that is this near, such as the timeout of a request that has just succeeded.
    private static let nearMilliseconds: UInt64 = 5

    /// Creates the timer; must not be called on `loop`, because it blocks.
    ///
    /// - Parameter fired: called on the loop, after pending input from its connections.
    init(on loop: any EventLoop, fired: @escaping @Sendable () -> Void) throws(NodeError) {
        let setting = NIOLoopBoundBox.makeBoxSendingValue(Setting(), eventLoop: loop)
        self.setting = setting
        descriptor = timer_open()
        do {
            guard descriptor >= 0 else { throw IOError(errnoCode: errno, reason: "timerfd_create") }
            channel = try NIOPipeBootstrap(group: loop)
                .channelOption(.maxMessagesPerRead, value: 1)
                .channelOption(.recvAllocator, value: FixedSizeRecvByteBufferAllocator(capacity: 8))
                .channelInitializer { channel in
                    channel.eventLoop.makeCompletedFuture {
                        try channel.pipeline.syncOperations.addHandler(
                            TimerHandler(setting: setting, fired: fired))
                    }
                }
                .takingOwnershipOfDescriptor(input: descriptor)
                .wait()
        } catch {
            throw .transport("cannot create the timer for peer connections: \(error)")
        }
    }

    /// Sets the deadline; nil means never.
    ///
    /// The timer may still fire at an earlier deadline, so the callback must check the time.
    func set(_ next: Tick?, now: Tick) {
        let next = next ?? Self.never
        if next < deadline { return set(next) }
        let isNear = deadline <= now.advanced(milliseconds: Self.nearMilliseconds)
        let interval = isNear ? Self.nearMilliseconds : Self.postponeIntervalMilliseconds
        guard next > deadline, now.since(setting.value.postponedAt) >= interval else { return }
        set(next)
        setting.value.postponedAt = now
    }

    /// When the timer fires next; the maximum `Tick` if it is disarmed.
    var deadline: Tick { setting.value.deadline }

    /// Disarms the timer until it is set again.
    func clear() { set(Self.never) }

    private func set(_ next: Tick) {
        setting.value.deadline = next
        let isFinite = next.milliseconds < Self.millisecondsMax
        let isSet = timer_set(descriptor, isFinite ? Int64(next.milliseconds) * 1_000_000 : 0)
        precondition(isSet == 0, "timerfd_settime: \(errno)")
    }

    func close() { channel.close(promise: nil) }
}

/// Handles expirations of the timerfd.
private final class TimerHandler: ChannelInboundHandler, Sendable {
    typealias InboundIn = ByteBuffer

    private let setting: NIOLoopBoundBox<LoopTimer.Setting>
    private let fired: @Sendable () -> Void

    init(setting: NIOLoopBoundBox<LoopTimer.Setting>, fired: @escaping @Sendable () -> Void) {
        self.setting = setting
        self.fired = fired
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        setting.value.deadline = LoopTimer.never
        context.eventLoop.execute(fired)
    }
}
