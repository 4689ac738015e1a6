// V2Error.swift: the errors of etcd's API v2: code, message and HTTP status.
// Belongs here: the table. Never here: when an error occurs (V2Tree.swift; V2KeysRequest.swift for forms).
// Source: etcd 3.5, errorcode of API v2; clients print these messages.

internal import Formatting

package struct V2Error: Error, Equatable, Sendable, CustomStringConvertible {
    /// etcd's error codes.
    package enum Code: UInt64, Sendable, CaseIterable {
        case keyNotFound = 100
        case compareFailed = 101
        case notAFile = 102
        case notADirectory = 104
        case keyExists = 105
        case rootIsReadOnly = 107
        case directoryNotEmpty = 108
        case unauthorized = 110
        case previousValueRequired = 201
        case ttlNotANumber = 202
        case indexNotANumber = 203
        case invalidField = 209
        case invalidForm = 210
        case refreshWithValue = 211
        case refreshWithoutTTL = 212
        case raftInternal = 300
        case eventsCleared = 401
    }

    package let code: Code
    /// The part of the request that caused the error, such as the key.
    package let cause: [UInt8]
    /// The tree's index (API v2's counter of changes) at the failure; 0 if the request never reached the tree.
    package let index: Int64

    package static let credentials = V2Error(
        .unauthorized, cause: V2AccountRefusal.credentials.text)

    package init(_ code: Code, cause: [UInt8] = [], at index: Int64 = 0) {
        self.code = code
        self.cause = cause
        self.index = index
    }

    package init(_ code: Code, cause: String, at index: Int64 = 0) {
        self.init(code, cause: Array(cause.utf8), at: index)
    }

    package var status: Int {
        switch code {
        case .keyNotFound: 404
        case .notAFile, .directoryNotEmpty: 403
        case .unauthorized: 401
        case .compareFailed, .keyExists: 412
        case .raftInternal: 500
        default: 400
        }
    }

    private var text: String {
        switch code {
        case .keyNotFound: "Key not found"
        case .compareFailed: "Compare failed"
        case .notAFile: "Not a file"
        case .notADirectory: "Not a directory"
        case .keyExists: "Key already exists"
        case .rootIsReadOnly: "Root is read only"
        case .directoryNotEmpty: "Directory not empty"
        case .unauthorized: "The request requires user authentication"
        case .previousValueRequired: "PrevValue is Required in POST form"
        case .ttlNotANumber: "The given TTL in POST form is not a number"
        case .indexNotANumber: "The given index in POST form is not a number"
        case .invalidField: "Invalid field"
        case .invalidForm: "Invalid POST form"
        case .refreshWithValue: "Value provided on refresh"
        case .refreshWithoutTTL: "A TTL must be provided on refresh"
        case .raftInternal: "Raft Internal Error"
        case .eventsCleared: "The event in requested index is outdated and cleared"
        }
    }

    /// The text for logs; omits the cause of a failed comparison, which contains values.
    package var description: String {
        cause.isEmpty || code == .compareFailed
            ? text : "\(text) (\(String(decoding: cause, as: UTF8.self)))"
    }

    /// The JSON body of the response.
    package var body: [UInt8] {
        var json = V2JSON.object()
        json.number("errorCode", Int64(code.rawValue))
        json.text("message", text)
        if !cause.isEmpty { json.text("cause", utf8: cause) }
        json.number("index", index)
        return json.endLine()
    }
}
