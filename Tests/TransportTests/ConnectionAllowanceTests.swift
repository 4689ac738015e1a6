// ConnectionAllowanceTests.swift: clients can't take all file descriptors of the process.
// Belongs here: what several listeners share, and what happens when the system has no descriptor. Never here: the bound
// of one listener (ListenerTests.swift).

import Glibc
import NIOCore
import NIOPosix
import Synchronization
import Testing

@testable import Transport

@Suite("descriptors")
struct ConnectionAllowanceTests {
    private final class Reports: Sendable {
        private let reports = Mutex<[DescriptorShortage]>([])

        func append(_ report: DescriptorShortage) { reports.withLock { $0.append(report) } }

        var all: [DescriptorShortage] { reports.withLock { $0 } }
    }

    /// A client whose connection was accepted, as it got an answer.
    private func connect(to server: TestListener) throws -> BlockingClient {
        let client = try BlockingClient(port: server.listener.localPort)
        let session = ClientSession()
        let call = session.request("/test.Echo/Unary", body: framed([1]))
        try client.run(session) { call.stream.closeCode != nil }
        #expect(call.stream.messages == [[1]])
        return client
    }

    @Test("listeners share their places, and one that is free again can be taken")
    func shared() throws {
        let reports = Reports()
        let allowance = ConnectionAllowance(max: 2) { reports.append($0) }
        let one = try TestListener(allowance: allowance)
        let other = try TestListener(allowance: allowance)
        let clients = [try connect(to: one), try connect(to: other)]

        try withExtendedLifetime(clients) {
            for _ in 0..<3 {
                let refused = try BlockingClient(port: other.listener.localPort)
                #expect(try refused.readToEnd().isEmpty)
            }
        }
        #expect(other.registry.counts.connectionsRefused == 3)
        #expect(reports.all.count == 1)

        try one.stop()
        _ = try connect(to: other)
        try other.stop()
    }

    @Test("refusals are reported now and then, with their number")
    func refusals() {
        let reports = Reports()
        let allowance = ConnectionAllowance(max: 1) { reports.append($0) }
        let start = NIODeadline.uptimeNanoseconds(1_000_000_000_000)
        #expect(allowance.take(for: "10.0.0.1:1", at: start))
        for second in 0..<25 as Range<Int64> {
            #expect(!allowance.take(for: "10.0.0.1:\(second)", at: start + .seconds(second)))
        }
        #expect(
            reports.all == [
                .connectionsRefused(count: 1, peer: "10.0.0.1:0", limit: 1),
                .connectionsRefused(count: 10, peer: "10.0.0.1:10", limit: 1),
                .connectionsRefused(count: 10, peer: "10.0.0.1:20", limit: 1),
            ])
        #expect(reports.all.allSatisfy { $0.description.contains("raise LimitNOFILE") })
        allowance.release()
        #expect(allowance.take(for: "10.0.0.1:1", at: start))
    }

    /// The socket stays readable while a client waits: without this, the loop tries again at once, with most of a core.
    @Test("a listener rests when the system has no descriptor, says so, and goes on")
    func pause() throws {
        let reports = Reports()
        let allowance = ConnectionAllowance { reports.append($0) }
        let group = MultiThreadedEventLoopGroup(numberOfThreads: 1)
        let listener = try ServerBootstrap(group: group)
            .serverChannelInitializer { channel in
                channel.eventLoop.makeCompletedFuture {
                    try channel.pipeline.syncOperations.addHandler(AcceptPause(allowance))
                }
            }
            .childChannelInitializer {
                $0.eventLoop.makeFailedFuture(ChannelError.ioOnClosedChannel)
            }
            .bind(host: "127.0.0.1", port: 0).wait()

        let isReading = try listener.eventLoop.submit { () throws -> Bool? in
            listener.pipeline.fireErrorCaught(IOError(errnoCode: EMFILE, reason: "accept"))
            return try listener.syncOptions?.getOption(.autoRead)
        }.wait()
        #expect(isReading == false)
        #expect(reports.all == [.acceptFailed(reason: "Too many open files")])

        let port = try #require(listener.localAddress?.port)
        #expect(try BlockingClient(port: port).readToEnd().isEmpty)
        try listener.close().wait()
        try group.syncShutdownGracefully()
    }
}
