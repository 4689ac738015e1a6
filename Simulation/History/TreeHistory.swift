// TreeHistory.swift: what clients of API v2 asked, were told and waited for, and what happened to its tree.
// Belongs here: the record, and reading events. Never here: whether it is right (Checkers/TreeChecker.swift).

@testable import Etcd

/// All that concerns API v2 in one run; times are microseconds of virtual time.
package struct TreeHistory: Sendable {
    /// What a client asks for.
    package enum Request: Hashable, Sendable {
        /// Stores a value, with seconds to live or for ever.
        case set(value: String, timeToLive: UInt64?)
        /// The same where nothing may be, or something has to be.
        case create(value: String), update(value: String)
        /// Stores a value in the place of another one.
        case swap(value: String, expected: String)
        /// Stores a value below the path, under a name that sorts behind all before.
        case append(value: String)
        case delete
        /// Deletes a directory with all that lies in it.
        case clear
        case read(isLocal: Bool)

        /// What it stores, which no other request does.
        var value: String? {
            switch self {
            case .set(let value, _), .create(let value), .update(let value), .swap(let value, _),
                .append(let value):
                value
            case .delete, .clear, .read: nil
            }
        }
    }

    /// What became of a request, as far as its client knows.
    package enum Outcome: Hashable, Sendable {
        /// The index is the tree's; `body` is the event, or what was read.
        case answered(index: Int64, body: [UInt8])
        /// By an error of API v2, at an index.
        case refused(index: Int64, code: UInt64)
        case unknown
        /// No member ever heard of it.
        case undelivered
    }

    /// One request of a client.
    package struct Call: Sendable {
        package var client: Int
        package var path: String
        package var request: Request
        package var invoked: UInt64
        package var ended: UInt64?
        package var outcome = Outcome.unknown
    }

    /// One wait for a change.
    package struct Wait: Sendable {
        package var client: Int
        package var path: String
        package var isRecursive: Bool
        /// The first index that it wants to hear of.
        package var from: Int64
        /// The event that came.
        package var body: [UInt8]
    }

    /// One change as members keep it.
    package struct Event: Sendable {
        package var index: Int64
        package var body: [UInt8]
        /// When any member showed it first.
        package var seen: UInt64
    }

    package var calls: [Call] = []
    package var waits: [Wait] = []
    /// Every change, by index.
    package var events: [Event] = []
    /// Whether some changes were forgotten before they could be noted.
    package var isIncomplete = false

    package init() {}
}

/// A node as JSON shows it.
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

/// An event, or the answer to a question, as JSON shows it.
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
