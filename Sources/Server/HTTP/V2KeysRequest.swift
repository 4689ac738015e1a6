// V2KeysRequest.swift: parses a request under /v2/keys.
// Belongs here: its fields, validated in etcd's order. Never here: execution (Services/V2, V2Store).
// Source: etcd's guide to API v2, and etcd 3.5's responses for cases that the guide omits.

internal import Etcd
internal import Member
internal import Transport
internal import V2Store

/// A request under /v2/keys.
enum V2KeysRequest {
    case read(V2Path, V2AccessRequirement, isRecursive: Bool, isLinearizable: Bool)
    /// Waits for changes starting at an index; 0 means the next change.
    case watch(V2WatchFilter, V2AccessRequirement, from: Int64, isStream: Bool)
    case change(V2Command)

    /// - Parameter path: the decoded path after /v2/keys.
    init(_ request: HTTPRequest, path: [UInt8]) throws(V2Error) {
        let form = try V2Form(request)
        let endsWithSlash = path.last == UInt8(ascii: "/")
        let path = V2Path(.keys, text: path)
        var command = V2Command(Self.action(of: request.method), path: path)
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
            throw V2Error(.invalidField, cause: #""wait" can only be used with GET requests"#)
        }
        if let previousValue = form.first("prevValue") {
            guard !previousValue.isEmpty else {
                throw V2Error(.previousValueRequired, cause: #""prevValue" cannot be empty"#)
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
                throw V2Error(.refreshWithValue, cause: "A value was provided on a refresh")
            }
            guard command.timeToLive != nil else {
                throw V2Error(.refreshWithoutTTL, cause: "No TTL value set")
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
                V2WatchFilter(path, isRecursive: isRecursive), need,
                from: Int64(clamping: waitIndex),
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
    /// Parses a decimal number without a sign; nil if the text is invalid.
    private static func number(_ text: [UInt8]) -> UInt64? {
        guard text.allSatisfy({ UInt8(ascii: "0")...UInt8(ascii: "9") ~= $0 }) else { return nil }
        return UInt64(String(decoding: text, as: UTF8.self))
    }

    /// Parses a field as an index; 0 if the field is absent.
    fileprivate func index(_ name: StaticString) throws(V2Error) -> UInt64 {
        guard let text = first(name) else { return 0 }
        guard let number = Self.number(text) else {
            throw V2Error(.indexNotANumber, cause: "invalid value for \"\(name)\"")
        }
        return number
    }

    /// Parses a field as seconds; nil if the field is absent or empty.
    fileprivate func seconds(_ name: StaticString) throws(V2Error) -> UInt64? {
        guard let text = first(name), !text.isEmpty else { return nil }
        guard let number = Self.number(text) else {
            throw V2Error(.ttlNotANumber, cause: "invalid value for \"\(name)\"")
        }
        return number
    }

    /// Parses a field as a Boolean, in the spellings that Go accepts; nil if the field is absent.
    fileprivate func flag(
        _ name: StaticString, _ problem: String? = nil
    ) throws(V2Error) -> Bool? {
        guard let text = first(name) else { return nil }
        switch String(decoding: text, as: UTF8.self) {
        case "1", "t", "T", "true", "TRUE", "True": return true
        case "0", "f", "F", "false", "FALSE", "False": return false
        default: throw V2Error(.invalidField, cause: problem ?? "invalid value for \"\(name)\"")
        }
    }
}
