// WebSocketDecoder.swift: whole frames out of bytes, with a word about those that are not whole yet.
// Belongs here: how much of a frame is held. Never here: framing (NIOWebSocket), what may be held and
// for how long (WebSocketHandler).

import NIOCore
import NIOWebSocket

/// NIO's decoder, which collects a frame to its end and tells nobody.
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
