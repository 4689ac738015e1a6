// HTTP2Connection+Pause.swift: buffers the input of a paused stream, and delivers it on resume.
// Belongs here: the buffer and its memory accounting. Never here: parsing (HTTP2Connection+Receive.swift).
// Input stays unparsed because one window can hold tens of thousands of small messages, 100 times larger once decoded.

internal import Calls
internal import NIOCore

/// The unparsed input of a paused stream; at most one flow-control window, as no more is granted meanwhile.
struct PausedInput {
    var bytes: [UInt8] = []
    /// The number of bytes already delivered.
    var offset = 0
    var isScheduled = false

    var isEmpty: Bool { bytes.isEmpty }
}

extension HTTP2Connection {
    /// Buffers bytes until the call is resumed, or fails the call if there is no memory for them.
    func keepPaused(_ bytes: UnsafeRawBufferPointer, of call: RPCCall) {
        call.pausedInput.bytes.append(contentsOf: bytes)
        guard chargeInput(of: call) else { return }
        if !loop.admitsPaused(bytes: call.partialBytes, of: partialBytes, from: peer) {
            abandon(call, Self.overloaded)
        }
    }

    /// Delivers the buffered input in a later task, because the handler may have earlier messages to process first.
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
