// RelaySocket.swift: the gRPC connection on which a member of a standby relays requests.
// Belongs here: connecting without blocking the relay, and socket options. Never here: when it is used (Standby).

internal import Calls
internal import Etcd
internal import Glibc
internal import Machine
internal import Settings
internal import Standby
internal import Synchronization
internal import Transport

/// Confined to the relay's thread.
final class RelaySocket: RelayConnection {
    /// Receives the result of the thread that connects.
    private final class Dial: Sendable {
        let result = Mutex<Result<GRPCClient, ClientError>?>(nil)
    }

    /// The client's own deadline is not passed on, because the source would leave more outcomes unknown.
    private static let timeoutMilliseconds = 10_000

    /// Nil until the connection is made.
    private(set) var client: GRPCClient?
    private let dial = Dial()
    private let messageBytesMax: Int
    private var unsent: [(number: UInt64, method: Method, request: [UInt8], token: String)] = []

    init(to url: EndpointURL, _ settings: StandbySettings, messageBytesMax: Int) {
        self.messageBytesMax = messageBytesMax
        _ = SystemThread { [dial, target = settings.target(url)] in
            // The lock is held throughout, so the relay only ever tries to take it.
            dial.result.withLock {
                do throws(ClientError) {
                    $0 = .success(try GRPCClient(to: target))
                } catch {
                    $0 = .failure(error)
                }
            }
        }
    }

    func send(_ number: UInt64, _ method: Method, _ request: [UInt8], token: String) {
        guard let client else { return unsent.append((number, method, request, token)) }
        client.send(
            number, method.path, request, token: token,
            timeoutMilliseconds: Self.timeoutMilliseconds, isStream: method.kind == .bidi)
    }

    func receive() throws(StandbyFailure) -> [(number: UInt64, reply: RelayReply)] {
        do throws(ClientError) {
            if client == nil, let result = dial.result.withLockIfAvailable({ $0.take() }),
                let result
            {
                adopt(try result.get())
            }
            return try (client?.endedCalls() ?? []).map { tag, result in
                switch result {
                case .response(let message): (tag, .response(message))
                case .refused(let status): (tag, .refused(status))
                case .notTaken: (tag, .notTaken)
                case .tooLarge: (tag, .tooLarge)
                }
            }
        } catch {
            throw .failed("\(error)")
        }
    }

    private func adopt(_ client: GRPCClient) {
        (self.client, client.messageBytesMax) = (client, messageBytesMax)
        // The kernel must not deliver a write long after the relay has given up on it, or after its process has died.
        var abort = linger(l_onoff: 1, l_linger: 0)
        var timeout = Int32(Self.timeoutMilliseconds)
        setsockopt(
            client.descriptor, SOL_SOCKET, SO_LINGER, &abort, socklen_t(MemoryLayout<linger>.size))
        setsockopt(
            client.descriptor, Int32(IPPROTO_TCP), TCP_USER_TIMEOUT, &timeout,
            socklen_t(MemoryLayout<Int32>.size))
        for call in exchange(&unsent, with: []) {
            send(call.number, call.method, call.request, token: call.token)
        }
    }
}
