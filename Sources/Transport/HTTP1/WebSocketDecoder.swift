// WebSocketDecoder.swift: decodes WebSocket frames and reports the size of an incomplete one.
// Belongs here: that report. Never here: framing (NIOWebSocket), size and time limits (WebSocketHandler.swift).

import NIOCore
import NIOWebSocket

/// Wraps NIO's decoder, which buffers an incomplete frame without reporting its size.
final class WebSocketDecoder: ByteToMessageDecoder {
    typealias InboundOut = WebSocketFrame

    private let frames: WebSocketFrameDecoder
    private let handler: WebSocketHandler

    init(frameBytesMax: Int, handler: WebSocketHandler) {
        frames = WebSocketFrameDecoder(maxFrameSize: frameBytesMax)
        self.handler = handler
    }

    func decode(
        context: ChannelHandlerContext, buffer: inout ByteBuffer
    ) throws -> DecodingState {
        let state = try frames.decode(context: context, buffer: &buffer)
        if state == .needMoreData { handler.notePartialFrame(frameBytes: buffer.readableBytes) }
        return state
    }
}
