// HTTP2Connection+Pause.swift: keeps what a paused stream's client still sends, and delivers it later.
// Belongs here: those bytes and their charge. Never here: parsing them (HTTP2Connection+Receive.swift).
// Why: a flow control window holds tens of thousands of small messages, which take a hundred times the memory once a
// handler has them.

internal import Calls
internal import NIOCore

/// Received bytes that were not parsed yet; at most one window, because none is granted while there are any.
struct PausedInput {
    var bytes: [UInt8] = []
    /// How many of them were delivered.
    var offset = 0
    var isScheduled = false

    var isEmpty: Bool { bytes.isEmpty }
}

extension HTTP2Connection {
    /// Keeps bytes until the call is resumed, or ends the call if there is no memory for them.
    func keepPaused(_ bytes: UnsafeRawBufferPointer, of call: RPCCall) {
        call.pausedInput.bytes.append(contentsOf: bytes)
        guard chargeInput(of: call) else { return }
        if !loop.admitsPaused(bytes: call.partialBytes, of: partialBytes, from: peer) {
            abandon(call, Self.overloaded)
        }
    }

    /// Delivers the kept bytes after the handler has returned, because it may have earlier messages to process.
    func resumeInput(of call: RPCCall) {
        guard !call.pausedInput.isEmpty else { return grantWindow(call) }
        guard !call.pausedInput.isScheduled else { return }
        call.pausedInput.isScheduled = true
        loop.eventLoop.execute { self.deliverPaused(call) }
    }

    private func deliverPaused(_ call: RPCCall) {
        call.pausedInput.isScheduled = false
        guard call.phase == .open, !call.pausedInput.isEmpty else { return }
        let input = call.pausedInput
        let left = input.bytes[input.offset...].withUnsafeBytes {
            deliverMessages($0, to: call).count
        }
        loop.counters.received(bytes: 0, messageBytes: exchange(&messageBytesReceived, with: 0))
        guard call.phase == .open else { return }
        call.pausedInput.offset = input.bytes.count - left
        guard left == 0 else { return }
        call.pausedInput = PausedInput()
        guard chargeInput(of: call) else { return }
        guard !call.isRemoteClosed else { return requestEnded(call) }
        call.messageStartTime = loop.nowNanoseconds
        if !call.reader.isBetweenMessages { armRequestTimeout() }
        grantWindow(call)
    }
}
