// ForwardFrames.swift: splits a turn's forwarded requests and responses into frames within the channel's size limit.
// Belongs here: splitting and reassembly. Never here: the fields (ForwardCodec.swift), sending (PeerNetwork).
// Source: Rules.md G12: responses have no size limit, so a response may be larger than any frame.
//
//   responses:  responsesPart* responses     the concatenated payloads form one encoded list

internal import Calls
package import Etcd
internal import Storage

package enum ForwardFrames {
    /// The size at which a new frame is started: a fifth of the largest frame that the peer connection accepts.
    static let frameBytesMax = 4 << 20
    /// The largest request that is forwarded; unlike a response, a request must fit into one frame.
    package static let requestBytesMax = 16 << 20
    /// The largest response that is returned; the forwarding member buffers it until it is complete.
    ///
    /// A connection's send queue may exceed its limit by up to this much, so that a large response blocks no others.
    package static let responseBytesMax = 256 << 20

    /// Builds the frames for requests, each with the sequence numbers that it carries.
    ///
    /// - Parameter compresses: whether the receiver supports `compressedRequests`.
    package static func frames(
        of requests: [ForwardedRequestFields], compresses: Bool = false
    ) -> [(frame: PeerFrame.Content, sequences: [UInt64])] {
        split(requests) { $0.message.count }.map { group in
            let list = WireList(elements: Array(group)).encoded()
            let block = compresses ? CompressedBlock.compress(list) : nil
            let kind: PeerFrame = block == nil ? .requests : .compressedRequests
            return ((kind.rawValue, block ?? list), group.map(\.sequence))
        }
    }

    /// Decompresses a `compressedRequests` frame into an encoded request list.
    package static func expand(_ payload: [UInt8]) throws(WireError) -> [UInt8] {
        guard
            let list = CompressedBlock.decompress(
                payload, bytesMax: requestBytesMax + frameBytesMax)
        else { throw .unknownKind(UInt64(PeerFrame.compressedRequests.rawValue)) }
        return list
    }

    /// Builds the frames for responses, which must be sent together and in order.
    package static func frames(of responses: [ForwardedResponse]) -> [PeerFrame.Content] {
        let fields = responses.map { ForwardedResponseFields(limitingSize($0)) }
        return split(fields) { $0.message.count + $0.text.utf8.count }.flatMap { group in
            cut(WireList(elements: Array(group)).encoded())
        }
    }

    private static func cut(_ bytes: [UInt8]) -> [PeerFrame.Content] {
        var frames: [PeerFrame.Content] = []
        var start = 0
        while bytes.count - start > 2 * frameBytesMax {
            let end = start + frameBytesMax
            frames.append((PeerFrame.responsesPart.rawValue, Array(bytes[start..<end])))
            start = end
        }
        frames.append((PeerFrame.responses.rawValue, start == 0 ? bytes : Array(bytes[start...])))
        return frames
    }

    /// Replaces a large response with an error, for use when memory is short; a small response is unchanged.
    package static func droppingIfLarge(_ response: ForwardedResponse) -> ForwardedResponse {
        guard response.byteCount > ClientMemory.smallBytesMax else { return response }
        return replacing(response, by: EtcdError.responseDropped.status)
    }

    private static func limitingSize(_ response: ForwardedResponse) -> ForwardedResponse {
        guard response.byteCount > responseBytesMax else { return response }
        let text =
            "etcdserver: the request was applied, but its response is larger than \(responseBytesMax) bytes: "
            + "request less data"
        return replacing(response, by: RPCStatus(.resourceExhausted, text))
    }

    private static func replacing(_ response: ForwardedResponse, by status: RPCStatus)
        -> ForwardedResponse
    {
        ForwardedResponse(
            sequence: response.sequence, index: response.index, content: .failure(status),
            sent: response.sent)
    }

    /// Splits elements into consecutive, nonempty groups of at most about `frameBytesMax` bytes.
    private static func split<Element>(
        _ elements: [Element], size: (Element) -> Int
    ) -> [ArraySlice<Element>] {
        var groups: [ArraySlice<Element>] = []
        var start = 0
        var bytes = 0
        for (index, element) in elements.enumerated() {
            let more = size(element) + elementBytes
            if index > start, bytes + more > frameBytesMax {
                groups.append(elements[start..<index])
                start = index
                bytes = 0
            }
            bytes += more
        }
        if start < elements.count { groups.append(elements[start...]) }
        return groups
    }

    /// An estimate of the encoding overhead (tags and numeric fields) of one element.
    private static let elementBytes = 64
}

/// Reassembles a response list from its frames; confined to its connection's event loop.
package final class ResponseAssembler {
    private var bytes: [UInt8] = []

    package init() {}

    /// Appends a part; throws if the total exceeds `ForwardFrames.responseBytesMax`.
    package func add(_ part: [UInt8]) throws(WireError) {
        guard bytes.count + part.count <= ForwardFrames.responseBytesMax else {
            throw .tooManyItems
        }
        bytes += part
    }

    /// Appends the final frame, returns the complete encoded list, and resets the assembler.
    package func join(_ last: [UInt8]) -> [UInt8] {
        defer { bytes = [] }
        return bytes.isEmpty ? last : bytes + last
    }
}
