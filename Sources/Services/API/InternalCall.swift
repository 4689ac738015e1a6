// InternalCall.swift: a call without a client.
// Belongs here: collecting its result. Never here: what is called.

package import Calls
package import Member

/// A call that the member makes for itself; reports its status, and its response if that came in one piece.
package final class InternalCall: ServiceCall {
    private let report: (RPCStatus, [UInt8]?) -> Void
    private var response: [UInt8]?
    package private(set) var isOpen = true
    package let bufferedBytes = 0

    package init(_ report: @escaping (RPCStatus, [UInt8]?) -> Void) {
        self.report = report
    }

    package func finish(_ status: RPCStatus) {
        guard isOpen else { return }
        isOpen = false
        report(status, response)
    }

    package var credentials: Credentials { Credentials() }
    package var work: CallWork {
        get { .none }
        set {}
    }
    package func send(_ message: consuming [UInt8]) { response = message }
    package func beginMessage(length: Int) {}
    package func sendPart(_ bytes: consuming [UInt8]) {}
    package func pauseReceiving() {}
    package func resumeReceiving() {}
}
