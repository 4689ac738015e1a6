// RequestHeaders.swift: parses the fields that the server needs from one block of request headers.
// Belongs here: matching header names as bytes. Never here: the response to invalid headers (HTTP2/).
// A typical call of a known method allocates no strings, except for the metadata values that services read.
// Source: gRPC over HTTP/2, "Requests"; Rules.md G10, G11.

internal import Calls

struct RequestHeaders {
    enum ContentType {
        case absent
        case grpc
        /// Starts with application/grpc, but is not a valid gRPC content type.
        case badGRPC
        case other
    }

    /// Fields that are needed only for plain HTTP requests and for invalid or unusual calls.
    final class Extras {
        /// The HTTP method when it is not POST.
        var method = ""
        /// The `:path` when it names no method.
        var path = ""
        /// The content type when it is not exactly application/grpc.
        var contentType = ""
        var malformedTimeout: String?
        var unsupportedEncoding: String?
        /// All headers, collected only when the path names no method.
        var all: [(String, String)] = []
    }

    var methodIndex: Int?
    var isPost = false
    var contentType = ContentType.absent
    var timeoutNanoseconds: UInt64?
    var byteCount = 0
    /// Whether the client declared gzip encoding, in which case responses are compressed too.
    var isGzipped = false
    var metadata = CallMetadata()
    private(set) var extrasOrNil: Extras?
    private var pseudo = PseudoHeaders()
    private var hasRegular = false
    private var isInvalid = false

    /// Whether the headers are not a valid HTTP/2 request (RFC 9113 section 8.2 and 8.3).
    var isMalformed: Bool { isInvalid || !pseudo.isSuperset(of: .required) }

    private struct PseudoHeaders: OptionSet {
        let rawValue: UInt8
        static let method = PseudoHeaders(rawValue: 1)
        static let path = PseudoHeaders(rawValue: 2)
        static let scheme = PseudoHeaders(rawValue: 4)
        static let authority = PseudoHeaders(rawValue: 8)
        static let required: PseudoHeaders = [.method, .path, .scheme]
    }

    /// Allocated on first access.
    var extras: Extras {
        mutating get {
            if let extrasOrNil { return extrasOrNil }
            let created = Extras()
            extrasOrNil = created
            return created
        }
    }

    mutating func add(
        _ name: UnsafeRawBufferPointer, _ value: UnsafeRawBufferPointer, methods: MethodTable
    ) {
        byteCount += name.count + value.count + 32
        if !value.isFieldValue { isInvalid = true }
        if name.first == UInt8(ascii: ":") {
            addPseudo(name, value, methods: methods)
            return
        }
        hasRegular = true
        switch name.count {
        case 2 where name.equals("te"): isInvalid = isInvalid || !value.equals("trailers")
        case 7 where name.equals("upgrade"), 10 where name.equals("connection"),
            10 where name.equals("keep-alive"), 16 where name.equals("proxy-connection"),
            17 where name.equals("transfer-encoding"):
            isInvalid = true
        case 5 where name.equals("token"): metadata.token = value.text
        case 9 where name.equals("hasleader"): metadata.hasLeader = value.equals("true")
        case 12 where name.equals("content-type"): addContentType(value)
        case 12 where name.equals("grpc-timeout"):
            timeoutNanoseconds = Timeout.parse(value)
            if timeoutNanoseconds == nil { extras.malformedTimeout = value.text }
        case 13 where name.equals("grpc-encoding"):
            isGzipped = value.equals("gzip")
            if !isGzipped && !value.equals("identity") && !value.isEmpty {
                extras.unsupportedEncoding = value.text
            }
        case 13 where name.equals("authorization"): metadata.authorization = value.text
        case 18 where name.equals("client-api-version"):
            metadata.clientAPIVersion = value.validText
            metadata.hasMalformedClientAPIVersion = metadata.clientAPIVersion == nil
        default: isInvalid = isInvalid || !name.isFieldName
        }
        if methodIndex == nil { extras.all.append((name.text, value.text)) }
    }

    private mutating func addPseudo(
        _ name: UnsafeRawBufferPointer, _ value: UnsafeRawBufferPointer, methods: MethodTable
    ) {
        guard let kind = pseudoHeader(name), !hasRegular, pseudo.insert(kind).inserted else {
            isInvalid = true
            return
        }
        if kind == .path {
            isInvalid = isInvalid || value.isEmpty
            methodIndex = methods.find(value)
            if methodIndex == nil { extras.path = value.text }
        } else if kind == .method {
            isPost = value.equals("POST")
            if !isPost { extras.method = value.text }
        } else if kind == .authority, methodIndex == nil {
            extras.all.append(("host", value.text))
        }
    }

    private func pseudoHeader(_ name: UnsafeRawBufferPointer) -> PseudoHeaders? {
        if name.equals(":path") { return .path }
        if name.equals(":method") { return .method }
        if name.equals(":scheme") { return .scheme }
        return name.equals(":authority") ? .authority : nil
    }

    private mutating func addContentType(_ value: UnsafeRawBufferPointer) {
        if value.equals("application/grpc") {
            contentType = .grpc
            return
        }
        extras.contentType = value.text
        guard value.begins(with: "application/grpc") else {
            contentType = .other
            return
        }
        let next = value[16]
        let isGRPC = next == UInt8(ascii: "+") || next == UInt8(ascii: ";")
        contentType = isGRPC ? .grpc : .badGRPC
    }
}
