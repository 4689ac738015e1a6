// ForwardFrames.swift: what a turn forwards and answers, cut into frames that the channel takes.
// Belongs here: cutting, and joining again. Never here: the fields (ForwardCodec.swift), sending (PeerNetwork).
// Source: Rules.md G12: answers are not limited, so one may be larger than any frame.
//
//   answers:  responsesPart* answers     the parts and the last frame's bytes together are one list

internal import Calls
package import Etcd
internal import Storage

/// Cuts lists of requests and answers into frames.
package enum ForwardFrames {
    /// Bytes above which a frame takes no further request or answer: a fifth of what the channel allows.
    static let frameBytesMax = 4 << 20
    /// Bytes of the largest request that is passed on: no larger one fits into the log either.
    package static let requestBytesMax = 16 << 20
    /// Bytes of the largest answer that is passed on: what the asking member holds until all of it came.
    ///
    /// As much may wait for a connection beyond its usual bound, so that one of them holds up no other.
    package static let responseBytesMax = 256 << 20

    /// The frames for requests, each with the sequences that it carries.
    ///
    /// - Parameter compresses: whether the receiver takes `compressedRequests`.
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

    /// The list of requests in a frame of the kind `compressedRequests`.
    package static func expand(_ payload: [UInt8]) throws(WireError) -> [UInt8] {
        guard let list = CompressedBlock.decompress(payload, bytesMax: requestBytesMax + frameBytesMax)
        else { throw .unknownKind(UInt64(PeerFrame.compressedRequests.rawValue)) }
        return list
    }

    /// The frames for answers; they belong together.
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

    /// What is sent in place of a large response for which there is no memory; a small one stays as it is.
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

    /// Groups of neighbours, each with one element at least and about `frameBytesMax` bytes at most.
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
                (start, bytes) = (index, 0)
            }
            bytes += more
        }
        if start < elements.count { groups.append(elements[start...]) }
        return groups
    }

    /// What the numbers and tags of an element take at most.
    private static let elementBytes = 64
}

/// The parts of a list of answers that came so far; confined to its connection's event loop.
package final class ResponseAssembler {
    private var bytes: [UInt8] = []

    package init() {}

    /// Keeps a part.
    ///
    /// - Throws: if no honest member sends so much.
    package func add(_ part: [UInt8]) throws(WireError) {
        guard bytes.count + part.count <= ForwardFrames.responseBytesMax else { throw .tooManyItems }
        bytes += part
    }

    /// The whole list, with its last bytes.
    package func join(_ last: [UInt8]) -> [UInt8] {
        defer { bytes = [] }
        return bytes.isEmpty ? last : bytes + last
    }
}
