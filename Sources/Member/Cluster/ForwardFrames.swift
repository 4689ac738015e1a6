// ForwardFrames.swift: what a turn forwards and answers, cut into frames that the channel takes.
// Belongs here: cutting, and joining again. Never here: the fields (ForwardCodec.swift), sending (PeerNetwork).
// Source: Rules.md G12: answers are not limited, so one may be larger than any frame.
//
//   answers:  answersPart* answers     the parts and the last frame's bytes together are one list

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
    package static let answerBytesMax = 256 << 20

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
        guard let list = CompressedBlock.expand(payload, bytesMax: requestBytesMax + frameBytesMax)
        else { throw .unknownKind(UInt64(PeerFrame.compressedRequests.rawValue)) }
        return list
    }

    /// The frames for answers; they belong together.
    package static func frames(of answers: [ForwardedAnswer]) -> [PeerFrame.Content] {
        let fields = answers.map { ForwardedAnswerFields(fitting($0)) }
        return split(fields) { $0.message.count + $0.text.utf8.count }.flatMap { group in
            cut(WireList(elements: Array(group)).encoded())
        }
    }

    private static func cut(_ bytes: [UInt8]) -> [PeerFrame.Content] {
        var frames: [PeerFrame.Content] = []
        var start = 0
        while bytes.count - start > 2 * frameBytesMax {
            let end = start + frameBytesMax
            frames.append((PeerFrame.answersPart.rawValue, Array(bytes[start..<end])))
            start = end
        }
        frames.append((PeerFrame.answers.rawValue, start == 0 ? bytes : Array(bytes[start...])))
        return frames
    }

    /// What is sent in place of a large response for which there is no memory; a small one stays as it is.
    package static func shortened(_ answer: ForwardedAnswer) -> ForwardedAnswer {
        guard answer.byteCount > ClientMemory.smallBytesMax else { return answer }
        return replacing(answer, by: EtcdError.responseDropped.status)
    }

    private static func fitting(_ answer: ForwardedAnswer) -> ForwardedAnswer {
        guard answer.byteCount > answerBytesMax else { return answer }
        let text =
            "etcdserver: the request was applied, but its response is larger than \(answerBytesMax) bytes: "
            + "request less data"
        return replacing(answer, by: RPCStatus(.resourceExhausted, text))
    }

    private static func replacing(_ answer: ForwardedAnswer, by status: RPCStatus)
        -> ForwardedAnswer
    {
        ForwardedAnswer(
            sequence: answer.sequence, index: answer.index, content: .failure(status),
            sent: answer.sent)
    }

    /// Groups of neighbours, each with one element at least and about `frameBytesMax` bytes at most.
    private static func split<Element>(
        _ elements: [Element], size: (Element) -> Int
    ) -> [ArraySlice<Element>] {
        var groups: [ArraySlice<Element>] = []
        var start = 0
        var bytes = 0
        for (place, element) in elements.enumerated() {
            let more = size(element) + elementBytes
            if place > start, bytes + more > frameBytesMax {
                groups.append(elements[start..<place])
                (start, bytes) = (place, 0)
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
package final class AnswerParts {
    private var bytes: [UInt8] = []

    package init() {}

    /// Keeps a part.
    ///
    /// - Throws: if no honest member sends so much.
    package func add(_ part: [UInt8]) throws(WireError) {
        guard bytes.count + part.count <= ForwardFrames.answerBytesMax else { throw .tooManyItems }
        bytes += part
    }

    /// The whole list, with its last bytes.
    package func join(_ last: [UInt8]) -> [UInt8] {
        defer { bytes = [] }
        return bytes.isEmpty ? last : bytes + last
    }
}
