// Port.swift: a TCP port on loopback that belongs to this run until it ends.
// Belongs here: reserving and listening. Never here: connections (Socket.swift).

import Glibc
import NIOCore
import NIOPosix
import Transport

/// A port reserved by a bound socket that never listens, so other programs cannot take it while its member is down.
final class Port {
    let number: Int
    var scheme = "http"
    private var listener: (any Channel)?

    var url: String { "\(scheme)://127.0.0.1:\(number)" }

    /// Reserves a port; 0 chooses a free one.
    init(_ wanted: Int = 0) throws {
        let descriptor = socket(AF_INET, Int32(SOCK_STREAM.rawValue), 0)
        var isOn: Int32 = 1
        setsockopt(descriptor, SOL_SOCKET, SO_REUSEADDR, &isOn, 4)
        var address = sockaddr_in()
        address.sin_family = sa_family_t(AF_INET)
        address.sin_port = UInt16(wanted).bigEndian
        address.sin_addr.s_addr = UInt32(0x7F00_0001).bigEndian
        var length = socklen_t(MemoryLayout<sockaddr_in>.size)
        let isBound = withUnsafeMutablePointer(to: &address) {
            $0.withMemoryRebound(to: sockaddr.self, capacity: 1) {
                bind(descriptor, $0, length) == 0 && getsockname(descriptor, $0, &length) == 0
            }
        }
        guard isBound else { throw TestbedError("cannot use port \(wanted)", code: errno) }
        number = Int(UInt16(bigEndian: address.sin_port))
    }

    /// Runs `serve` for each connection, in a task of its own.
    func listen(
        tls: TLSTerminator? = nil, _ serve: @escaping @MainActor @Sendable (Socket) async -> Void
    ) async throws {
        listener = try await Self.bound(to: number, tls, serve).get()
    }

    private nonisolated static func bound(
        to number: Int, _ tls: TLSTerminator?,
        _ serve: @escaping @MainActor @Sendable (Socket) async -> Void
    ) throws -> EventLoopFuture<any Channel> {
        ServerBootstrap(group: socketThread)
            .serverChannelOption(.socketOption(.so_reuseaddr), value: 1)
            .childChannelInitializer { channel in
                channel.eventLoop.makeCompletedFuture {
                    let socket = try Socket.attach(to: channel, tls: tls)
                    // The channel becomes active later in this turn of the loop.
                    channel.eventLoop.execute { Task { await serve(socket) } }
                }
            }
            .bind(to: try SocketAddress(ipAddress: "127.0.0.1", port: number))
    }

    /// Refuses connections until `listen` is called again.
    func refuse() {
        listener?.close(promise: nil)
        listener = nil
    }
}
