// V2KeysRequest.swift: what a request under /v2/keys asks for.
// Belongs here: its fields, checked in etcd's order. Never here: carrying it out (Services/V2, Member/V2).
// Source: etcd's guide to API v2; etcd 3.5's answers where it is silent.

internal import Etcd
internal import Member
internal import Transport

/// A request under /v2/keys.
enum V2KeysRequest {
    case read(V2Path, V2AccessRequirement, isRecursive: Bool, isLinearizable: Bool)
    /// Waits for changes from an index on; 0 is whatever comes next.
    case watch(V2WatchFilter, V2AccessRequirement, from: Int64, isStream: Bool)
    case change(V2Command)

    /// Reads a request.
    ///
    /// - Parameter path: what follows /v2/keys, decoded.
    init(_ request: HTTPRequest, path: [UInt8]) throws(V2Error) {
        let form = try V2Form(request)
        let endsWithSlash = path.last == UInt8(ascii: "/")
        let path = V2Path(.keys, path)
        var command = V2Command(Self.action(of: request.method), path)
        command.endsWithSlash = endsWithSlash
        command.previousIndex = try form.index("prevIndex")
        let waitIndex = try form.index("waitIndex")
        let isRecursive = try form.flag("recursive") ?? false
        // Lists are always sorted.
        _ = try form.flag("sorted")
        let isWaiting = try form.flag("wait") ?? false
        command.isRecursive = isRecursive
        command.isDirectory = try form.flag("dir") ?? false
        let isLinearizable = try form.flag("quorum") ?? false
        let isStream = try form.flag("stream") ?? false
        guard !isWaiting || request.method == "GET" else {
            throw V2Error(.invalidField, #""wait" can only be used with GET requests"#)
        }
        if let previousValue = form.first("prevValue") {
            guard !previousValue.isEmpty else {
                throw V2Error(.previousValueRequired, #""prevValue" cannot be empty"#)
            }
            command.previousValue = Bytes(previousValue)
        }
        command.omitsNodes = try form.flag("noValueOnSuccess") ?? false
        command.timeToLive = try form.seconds("ttl")
        command.previousExists = try form.flag("prevExist", "invalid value for prevExist")
        command.isRefresh = try form.flag("refresh", "invalid value for refresh") ?? false
        command.value = Bytes(form.first("value") ?? [])
        if command.isRefresh {
            guard command.value.isEmpty else {
                throw V2Error(.refreshWithValue, "A value was provided on a refresh")
            }
            guard command.timeToLive != nil else {
                throw V2Error(.refreshWithoutTTL, "No TTL value set")
            }
        }
        guard request.method == "GET" || request.method == "HEAD" else {
            self = .change(command)
            return
        }
        let need = V2AccessRequirement(
            path, endsWithSlash: endsWithSlash, isWriting: false, isRecursive: isRecursive)
        self =
            isWaiting && !isLinearizable
            ? .watch(
                V2WatchFilter(path, isRecursive: isRecursive), need, from: Int64(clamping: waitIndex),
                isStream: isStream)
            : .read(path, need, isRecursive: isRecursive, isLinearizable: isLinearizable)
    }

    private static func action(of method: String) -> V2Command.Action {
        switch method {
        case "POST": .post
        case "DELETE": .delete
        default: .put
        }
    }
}

extension V2Form {
    /// The number that a text is; nil if it is none.
    private static func number(_ text: [UInt8]) -> UInt64? {
        guard text.allSatisfy({ UInt8(ascii: "0")...UInt8(ascii: "9") ~= $0 }) else { return nil }
        return UInt64(String(decoding: text, as: UTF8.self))
    }

    /// A field that holds an index; 0 if there is none.
    fileprivate func index(_ name: StaticString) throws(V2Error) -> UInt64 {
        guard let text = first(name) else { return 0 }
        guard let number = Self.number(text) else {
            throw V2Error(.indexNotANumber, "invalid value for \"\(name)\"")
        }
        return number
    }

    /// A field that holds seconds; nil if there is none, or an empty one.
    fileprivate func seconds(_ name: StaticString) throws(V2Error) -> UInt64? {
        guard let text = first(name), !text.isEmpty else { return nil }
        guard let number = Self.number(text) else {
            throw V2Error(.ttlNotANumber, "invalid value for \"\(name)\"")
        }
        return number
    }

    /// A field that is true or false, in the spellings that Go knows; nil if there is none.
    fileprivate func flag(
        _ name: StaticString, _ problem: String? = nil
    ) throws(V2Error) -> Bool? {
        guard let text = first(name) else { return nil }
        switch String(decoding: text, as: UTF8.self) {
        case "1", "t", "T", "true", "TRUE", "True": return true
        case "0", "f", "F", "false", "FALSE", "False": return false
        default: throw V2Error(.invalidField, problem ?? "invalid value for \"\(name)\"")
        }
    }
}
