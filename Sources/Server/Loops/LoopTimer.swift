// LoopTimer.swift: a timer that can be put off without waking its event loop.
// Belongs here: when it goes off. Never here: what is done then.
// An event loop's own timer goes off at the earliest moment that it was ever set to, though it was put off since: a
// follower, whose next moment moves on with each heartbeat, would wake twice for each of them.

internal import CTimer
internal import Glibc
internal import Member
internal import NIOCore
internal import NIOPosix

/// A timer of one event loop.
final class LoopTimer: Sendable {
    fileprivate struct Setting {
        /// When it goes off; the end of time for never.
        var deadline = LoopTimer.never
        /// When it was set to that.
        var setAt = Tick(milliseconds: 0)
    }

    private let descriptor: CInt
    private let channel: any Channel
    private let setting: NIOLoopBoundBox<Setting>

    fileprivate static let never = Tick(milliseconds: .max)
    /// What lies further ahead than 139 years never comes: the system counts in nanoseconds.
    private static let millisecondsMax: UInt64 = 1 << 42
    /// The moment of a busy loop moves on with every turn, which is worth a system call only now and then.
    private static let postponeIntervalMilliseconds: UInt64 = 50

    /// Made on another thread than the loop's.
    ///
    /// - Parameter fired: called on the loop, behind all that its connections have to say.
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

    /// Sets it to another moment; nil for never.
    ///
    /// It may go off earlier, as it was set before: whoever is called looks whether it is time.
    func set(_ next: Tick?, now: Tick) {
        let next = next ?? Self.never
        let mayPostpone = now.since(setting.value.setAt) >= Self.postponeIntervalMilliseconds
        guard next < deadline || next > deadline && mayPostpone else { return }
        set(next)
        setting.value.setAt = now
    }

    /// When it goes off; the end of time for never.
    var deadline: Tick { setting.value.deadline }

    /// Does not go off until it is set again.
    func clear() { set(Self.never) }

    private func set(_ next: Tick) {
        setting.value.deadline = next
        let isFinite = next.milliseconds < Self.millisecondsMax
        let isSet = timer_set(descriptor, isFinite ? Int64(next.milliseconds) * 1_000_000 : 0)
        precondition(isSet == 0, "timerfd_settime: \(errno)")
    }

    func close() { channel.close(promise: nil) }
}

/// What reads the timer.
private final class TimerHandler: ChannelInboundHandler, Sendable {
    typealias InboundIn = ByteBuffer

    private let setting: NIOLoopBoundBox<LoopTimer.Setting>
    private let fired: @Sendable () -> Void

    init(setting: NIOLoopBoundBox<LoopTimer.Setting>, fired: @escaping @Sendable () -> Void) {
        (self.setting, self.fired) = (setting, fired)
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        setting.value.deadline = LoopTimer.never
        context.eventLoop.execute(fired)
    }
}
