// CountedCall.swift: a client call that records only how it ended.
// Belongs here: the fake. Never here: expectations.

@testable import Calls
@testable import Member
@testable import Services

/// A call as the transport delivers it.
final class CountedCall: ClientCall {
    let credentials = Credentials()
    var work = CallWork.none
    let bufferedBytes = 0
    private(set) var isOpen = true
    let startNanoseconds: Int64 = 0
    let remoteAddress: String
    let certificateCommonName: String? = nil
    var user: String?
    var lastMessage: [UInt8] = []
    let receivedBytes = 0
    let sentBytes = 0
    private(set) var finalStatus: RPCStatus?

    init(from remoteAddress: String = "") {
        self.remoteAddress = remoteAddress
    }

    func send(_ message: consuming [UInt8]) {}
    func beginMessage(length: Int) {}
    func sendPart(_ bytes: consuming [UInt8]) {}
    func pauseReceiving() {}
    func resumeReceiving() {}

    func finish(_ status: RPCStatus) {
        isOpen = false
        finalStatus = status
    }
}
