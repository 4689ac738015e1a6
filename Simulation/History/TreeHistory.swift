// TreeHistory.swift: the requests, responses and waits of API v2 clients, and the changes to the v2 tree.
// Belongs here: the record, and parsing events. Never here: checking it (Checkers/TreeChecker.swift).

@testable import Etcd

/// The API v2 history of one run; times are microseconds of virtual time.
package struct TreeHistory: Sendable {
    package enum Request: Hashable, Sendable {
        /// Stores a value; `timeToLive` is in seconds, or nil for no expiry.
        case set(value: String, timeToLive: UInt64?)
        /// `create` requires that the key does not exist, `update` that it does.
        case create(value: String), update(value: String)
        /// Compare-and-swap.
        case swap(value: String, expected: String)
        /// Stores a value under the path, with a generated name that sorts after all earlier ones.
        case append(value: String)
        case delete
        /// Deletes a directory recursively.
        case clear
        case read(isLocal: Bool)

        /// The value written, which is unique to this request.
        var value: String? {
            switch self {
            case .set(let value, _), .create(let value), .update(let value), .swap(let value, _),
                .append(let value):
                value
            case .delete, .clear, .read: nil
            }
        }
    }

    /// The outcome as the client saw it.
    package enum Outcome: Hashable, Sendable {
        /// `index` is the tree's index; `body` is the event or the read result.
        case responded(index: Int64, body: [UInt8])
        /// An API v2 error, with the tree's index.
        case refused(index: Int64, code: UInt64)
        case unknown
        /// The request reached no member.
        case undelivered
    }

    package struct Call: Sendable {
        package var client: Int
        package var path: String
        package var request: Request
        package var invoked: UInt64
        package var ended: UInt64?
        package var outcome = Outcome.unknown
    }

    /// An API v2 watch, which returns one event.
    package struct Wait: Sendable {
        package var client: Int
        package var path: String
        package var isRecursive: Bool
        /// The lowest event index that the client accepts.
        package var from: Int64
        package var body: [UInt8]
    }

    /// One change, as stored by the members.
    package struct Event: Sendable {
        package var index: Int64
        package var body: [UInt8]
        /// When `TreeRecorder` first saw the event, which is an upper bound on the time of the change.
        package var seen: UInt64
    }

    package var calls: [Call] = []
    package var waits: [Wait] = []
    /// Every change, in index order.
    package var events: [Event] = []
    /// Whether the members discarded some events before they could be recorded.
    package var isIncomplete = false

    package init() {}
}

/// A tree node parsed from JSON.
struct TreeNodeText: Equatable {
    var key = ""
    var value: String?
    var isDirectory = false
    var modified: Int64 = 0
    var created: Int64 = 0
    var children: [TreeNodeText] = []

    init(_ reader: inout JSONReader) throws(JSONError) {
        try reader.forEachMember { (name, reader) throws(JSONError) in
            switch name {
            case "key": key = try reader.text()
            case "value": value = try reader.text()
            case "dir": isDirectory = reader.take(word: "true")
            case "modifiedIndex": modified = try Self.number(&reader)
            case "createdIndex": created = try Self.number(&reader)
            case "nodes":
                try reader.open("[")
                while try reader.hasNext("]", isFirst: children.isEmpty) {
                    children.append(try TreeNodeText(&reader))
                }
            default: try reader.skipValue()
            }
        }
    }

    private static func number(_ reader: inout JSONReader) throws(JSONError) -> Int64 {
        Int64(String(decoding: try reader.number(), as: UTF8.self)) ?? -1
    }
}

/// An event or a read response parsed from JSON.
struct TreeEventText {
    var action = ""
    var node: TreeNodeText?
    var previous: TreeNodeText?

    init(_ json: [UInt8]) throws(JSONError) {
        var reader = JSONReader(json)
        try reader.forEachMember { (name, reader) throws(JSONError) in
            switch name {
            case "action": action = try reader.text()
            case "node": node = try TreeNodeText(&reader)
            case "prevNode": previous = try TreeNodeText(&reader)
            default: try reader.skipValue()
            }
        }
    }
}
