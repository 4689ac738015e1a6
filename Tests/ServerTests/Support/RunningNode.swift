// RunningNode.swift: a whole node with its threads and ports, and a client that blocks.
// Belongs here: what tests of a node's start and stop need. Never here: expectations of behaviour.

import Foundation
import Logging
import Testing

@testable import Member
@testable import Server
@testable import SettingsTestSupport

/// A node that serves clients on a Unix socket; its files go with it.
///
/// The test stops it.
final class RunningNode {
    let node: ServerNode
    private let directory: DataDirectory
    private let path = NSTemporaryDirectory() + "martlet-\(UUID().uuidString.prefix(8))"
    private var socket: String { path + ".socket" }

    init() throws {
        let configuration = try loadConfiguration(
            "--data-dir=\(path)", "--listen-client-urls=unix://\(path).socket",
            "--advertise-client-urls=http://127.0.0.1:2379",
            "--listen-peer-urls=http://127.0.0.1:0",
            // How long a node takes is not to depend on what else uses the disk.
            "--unsafe-no-fsync"
        ).configuration
        directory = try StartPreparation(
            configuration, logger: Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }
        ).open().directory
        node = try ServerNode(
            configuration: configuration, directory: directory,
            logger: Logger(label: "test") { _ in SwiftLogNoOpLogHandler() },
            sink: try LogSink([]), audit: nil, ended: { _ in })
        try node.start()
    }

    deinit {
        do {
            try FileManager.default.removeItem(atPath: path)
        } catch {
            Issue.record("\(error)")
        }
    }

    func client() throws -> UnixClient { try #require(UnixClient(path: socket)) }
}

/// A blocking connection to a Unix socket.
final class UnixClient {
    let descriptor: Int32

    /// Waits up to two minutes until somebody listens there.
    init?(path: String) {
        var address = sockaddr_un()
        address.sun_family = sa_family_t(AF_UNIX)
        withUnsafeMutableBytes(of: &address.sun_path) { $0.copyBytes(from: path.utf8) }
        descriptor = socket(AF_UNIX, Int32(SOCK_STREAM.rawValue), 0)
        for _ in 0..<12_000 {
            let code = withUnsafePointer(to: &address) { pointer in
                pointer.withMemoryRebound(to: sockaddr.self, capacity: 1) {
                    connect(descriptor, $0, socklen_t(MemoryLayout<sockaddr_un>.size))
                }
            }
            if code == 0 { return }
            usleep(10_000)
        }
        return nil
    }

    deinit { close(descriptor) }

    func write(_ text: String) {
        let bytes = Array(text.utf8)
        #expect(send(descriptor, bytes, bytes.count, Int32(MSG_NOSIGNAL)) == bytes.count)
    }

    /// Sends a request of the gateway.
    func post(_ path: String, _ body: String, headers: String = "") {
        write(
            "POST \(path) HTTP/1.1\r\nhost: x\r\n\(headers)"
                + "content-length: \(body.utf8.count)\r\n\r\n\(body)")
    }

    /// The whole response to a GET, which is the connection's last.
    func get(_ path: String) -> String {
        write("GET \(path) HTTP/1.1\r\nhost: x\r\nconnection: close\r\n\r\n")
        var text = ""
        while true {
            let part = read()
            if part.isEmpty { return text }
            text += part
        }
    }

    /// What came first.
    func read() -> String {
        var bytes = [UInt8](repeating: 0, count: 4096)
        let count = recv(descriptor, &bytes, bytes.count, 0)
        return String(decoding: bytes.prefix(max(0, count)), as: UTF8.self)
    }
}

/// As long as tests wait for what has to come: a busy machine may need much longer than a user would wait.
let patienceNanoseconds: UInt64 = 120_000_000_000
