// JoinEntry.swift: any bytes from a host without a certificate, and any response to it.
// Belongs here: the parsers that such bytes reach. Never here: expectations of single inputs (test_join.py).
// The first byte chooses the size of the pieces. A trap, or a second request on a connection, is the finding.

import NIOCore
import NIOEmbedded
import Synchronization

@testable import Etcd
@testable import Transport

private func parse(_ message: [UInt8]) {
    if let request = JoinRequest(valid: message) {
        precondition(JoinRequest(valid: request.encoded()) == request)
        _ = PublicKey(signingRequest: request.signingRequest.array)?.pin
        _ = EndpointURL(valid: request.peerURL).map { IPAddressText.isAddress($0.host) }
        if let token = JoinToken(request.secret) { precondition(JoinToken(token.text) == token) }
    }
    _ = JoinResponse(valid: message).map { PrivateKey.all(pem: $0.privateKeys) }
}

func fuzzJoin(_ input: [UInt8]) {
    guard let mode = input.first else { return }
    let bytes = Array(input.dropFirst())
    // Few mutations keep the length right, so the message is also parsed without it.
    parse(Array(bytes.dropFirst(4)))
    let channel = EmbeddedChannel()
    let count = Atomic(0)
    let exchange = JoinExchange { request, _, respond in
        precondition(count.add(1, ordering: .relaxed).newValue == 1)
        precondition(request.count <= JoinWire.requestBytesMax)
        respond([])
    }
    for start in stride(from: 0, to: bytes.count, by: Int(mode) + 1) {
        exchange.read(ByteBuffer(bytes: bytes[start...].prefix(Int(mode) + 1)), on: channel)
    }
    channel.close(promise: nil)
    channel.embeddedEventLoop.run()
}
