// JSONEntry.swift: any bytes as the JSON of any message of the gateway.
// Belongs here: choosing a message. Never here: expectations of single inputs (EtcdTests).
// The first byte chooses the message. A trap, or a message that comes back as another one, is the finding.

@testable import EtcdTestSupport

/// Reads and writes one input.
func fuzzJSON(_ input: [UInt8]) {
    guard let selector = input.first else { return }
    transcodeAny(Array(input.dropFirst()), selector: selector)
}
