// WireEntry.swift: any bytes as any of the hand-written protobuf messages.
// Belongs here: choosing a decoder. Never here: expectations of single inputs (EtcdTests).
// The first byte chooses the message. A trap, or a message that encodes to another one, is the finding.

@testable import EtcdTestSupport

/// Decodes one input.
func fuzzWire(_ input: [UInt8]) {
    guard let selector = input.first else { return }
    decodeAny(Array(input.dropFirst()), selector: selector)
}
