// V2Form.swift: the form fields of an API v2 request, from its query and, except for DELETE, its body.
// Belongs here: parsing. Never here: which fields exist (V2KeysRequest.swift).
// Source: etcd 3.5's responses to the same forms. Names and values are bytes: clients need not send UTF-8.

internal import Calls
internal import Formatting
internal import Member
internal import Transport
internal import V2Store

/// The fields of a form, in order of precedence.
struct V2Form {
    private var fields: [(name: [UInt8], value: [UInt8])] = []
    /// The first parse error; later errors are ignored.
    private var problem: String?
    /// Maximum fields in a query or body; bounded because they are parsed before authentication.
    static let fieldsMax = 1000

    /// - Throws: `invalidForm` if the form is malformed.
    init(_ request: HTTPRequest) throws(V2Error) {
        // Fields in the body take precedence over those in the query.
        if request.method != "DELETE", Self.hasForm(request) { add(request.body) }
        if !request.queryText.isEmpty { add(Array(request.queryText.utf8)) }
        if let problem { throw V2Error(.invalidForm, cause: problem) }
    }

    private static func hasForm(_ request: HTTPRequest) -> Bool {
        let form = "application/x-www-form-urlencoded"
        guard let type = request.header("content-type") else { return false }
        return type == form
            || type.prefix { $0 != ";" }.lowercased().filter { $0 != " " } == form
    }

    private mutating func add(_ text: [UInt8]) {
        let pairs = text.split(separator: UInt8(ascii: "&"), maxSplits: Self.fieldsMax)
        guard pairs.count <= Self.fieldsMax else {
            problem = problem ?? "more than \(Self.fieldsMax) fields"
            return
        }
        for pair in pairs {
            guard !pair.contains(UInt8(ascii: ";")) else {
                problem = problem ?? "invalid semicolon separator in query"
                return
            }
            let end = pair.firstIndex(of: UInt8(ascii: "=")) ?? pair.endIndex
            do throws(Malformed) {
                fields.append(
                    (
                        try Self.decode(pair[..<end], plusIsSpace: true),
                        try Self.decode(pair[end...].dropFirst(), plusIsSpace: true)
                    ))
            } catch {
                problem = problem ?? "invalid URL escape \(JSONText.quoted(error.escape))"
            }
        }
    }

    func first(_ name: StaticString) -> [UInt8]? {
        let nameBytes = UnsafeBufferPointer(start: name.utf8Start, count: name.utf8CodeUnitCount)
        return fields.first {
            $0.name.count == nameBytes.count && $0.name.elementsEqual(nameBytes)
        }?
        .value
    }

    /// An invalid percent escape.
    struct Malformed: Error {
        /// Up to three characters, starting at the percent sign.
        let escape: String
    }

    /// Decodes `%XX`.
    static func decode(
        _ text: ArraySlice<UInt8>, plusIsSpace: Bool
    ) throws(Malformed) -> [UInt8] {
        let decoded = PercentDecoding(text, plusIsSpace: plusIsSpace)
        guard let malformed = decoded.firstMalformed else { return decoded.bytes }
        throw Malformed(escape: String(decoding: text[malformed...].prefix(3), as: UTF8.self))
    }
}
