// GRPCObserver.swift: follows the gRPC calls of a connection.
// Belongs here: streams, messages and statuses. Never here: frames (FrameReader.swift).

import Calls
import Etcd
import Transport

final class GRPCObserver: Observer {
    private final class Stream {
        let call: Call
        var requests = MessageReader()
        var responses = MessageReader()

        init(_ call: Call) { self.call = call }
    }

    /// Bytes of the client's connection preface that have not arrived.
    private var prefaceBytes = 24
    private let fromClient = FrameReader()
    private let fromMember = FrameReader()
    private var streams: [Int: Stream] = [:]

    func readFromClient(_ bytes: [UInt8], on connection: Connection) -> [Observation] {
        let frames = fromClient.read(bytes.dropFirst(prefaceBytes))
        prefaceBytes -= min(prefaceBytes, bytes.count)
        return frames.flatMap { frame -> [Observation] in
            switch (frame.content, streams[frame.stream]) {
            case (.headers(let fields), nil):
                guard let method = Method.byPath[fields[":path"] ?? ""] else { return [] }
                streams[frame.stream] = Stream(
                    Call(method, on: connection, requiresLeader: fields["hasleader"] == "true"))
                return []
            case (.data(let bytes), let stream?):
                return Self.messages(bytes, &stream.requests).map { .request(stream.call, $0) }
            case (.reset, let stream?):
                streams[frame.stream] = nil
                return [.ended(stream.call, .canceled)]
            default: return []
            }
        }
    }

    func readFromMember(_ bytes: [UInt8]) -> [Segment] {
        fromMember.read(bytes).map { frame in
            guard let stream = streams[frame.stream] else { return Segment(bytes: frame.bytes) }
            var segment = Segment(bytes: frame.bytes, call: stream.call)
            switch frame.content {
            case .data(let bytes):
                // Only DATA frames may be reordered, because each header block changes the HPACK state.
                segment.canBeOvertaken = true
                segment.observations = Self.messages(bytes, &stream.responses).map {
                    .response(stream.call, $0)
                }
            case .headers(let fields) where frame.endsStream:
                let code = UInt8(fields["grpc-status"] ?? "").flatMap { GRPCCode(rawValue: $0) }
                let message = StatusMessage.decode(fields["grpc-message"] ?? "")
                segment.observations = [
                    .ended(stream.call, .status(RPCStatus(code ?? .unknown, message)))
                ]
                streams[frame.stream] = nil
            case .reset:
                segment.observations = [.ended(stream.call, .broken)]
                streams[frame.stream] = nil
            case .headers: break
            // Flow control is not part of the response.
            case .other: segment.call = nil
            }
            return segment
        }
    }

    private static func messages(_ bytes: ArraySlice<UInt8>, _ reader: inout MessageReader)
        -> [[UInt8]]
    {
        bytes.withUnsafeBytes { all in
            var rest = all
            var messages = [[UInt8]]()
            while !rest.isEmpty {
                switch reader.next(&rest, bytesMax: observedBytesMax, allowsCompressed: true) {
                case .message(let message): messages.append(message)
                case .compressed(let compressed):
                    if case .message(let message) = Gzip.decompress(
                        compressed, bytesMax: observedBytesMax)
                    {
                        messages.append(message)
                    }
                default: return messages
                }
            }
            return messages
        }
    }
}
