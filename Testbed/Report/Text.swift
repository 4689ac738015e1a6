// Text.swift: keys and calls as reports show them.
// Belongs here: short descriptions without control characters. Never here: values, passwords or tokens.

import Calls
import Etcd
import Formatting

/// Escapes the characters that a terminal or XML parser would interpret.
func printable(_ text: String) -> String {
    text.unicodeScalars.map { scalar in
        switch scalar.properties.generalCategory {
        case .control, .format, .unassigned, .lineSeparator, .paragraphSeparator:
            "\\u{\(String(scalar.value, radix: 16))}"
        default: String(scalar)
        }
    }.joined()
}

extension Bytes {
    private static let shownMax = 100

    /// A key in quotes.
    var text: String {
        let shown = array.prefix(Self.shownMax)
        return
            "\"\(printable(String(decoding: shown, as: UTF8.self)))\(count > shown.count ? "…" : "")\""
    }
}

extension KeyBounds {
    var text: String {
        switch end {
        case .single: return start.text
        case .unbounded: return start == [0] ? "all keys" : "the keys from \(start.text)"
        case .before(let end):
            let isPrefix =
                end.array.dropLast() == start.array.dropLast()
                && end.array.last == start.array.last.map { $0 &+ 1 }
            return isPrefix ? "the prefix \(start.text)" : "\(start.text) to \(end.text)"
        }
    }
}

extension Call {
    /// The method's name, such as `Range`.
    var name: String { String(method.path.split(separator: "/").last ?? "") }
}

extension Call.Ending {
    var text: String {
        switch self {
        case .status(.ok): "ended"
        case .status(let status): "failed with \"\(printable(String(status.message.prefix(200))))\""
        case .canceled: "was canceled"
        case .broken: "broke"
        }
    }
}

extension Observation {
    /// One row of the timeline; nil for the normal end of a call.
    var text: String? {
        switch self {
        case .request(let call, let message):
            if call.method == .watch, case .create(let watch) = WatchRequest(valid: message) {
                let bounds = KeyBounds(key: watch.key, rangeEnd: watch.rangeEnd)
                let start = watch.startRevision > 0 ? "revision \(watch.startRevision)" : "now"
                return "Watch \(bounds.text) from \(start)"
            }
            let keys = call.txn?.operations.first?.bounds?.text ?? call.lock?.key.text
            let leases = call.leases.prefix(1).map { "lease \(String($0, radix: 16))" }
            return ([call.name] + [keys].compactMap { $0 } + leases).joined(separator: " ")
        case .response(let call, let message):
            return "\(call.name): \(Self.text(ofResponse: message, to: call.method))"
        case .ended(let call, let ending):
            return ending == .status(.ok) ? nil : "\(call.name) \(ending.text)"
        }
    }

    private static func text(ofResponse message: [UInt8], to method: Method) -> String {
        switch method {
        case .watch:
            let response = ReceivedWatchResponse(valid: message) ?? .empty
            if response.compactRevision > 0 { return "compacted to \(response.compactRevision)" }
            if response.canceled { return "canceled" }
            guard let last = response.events.last?.kv else {
                return
                    "\(response.created ? "created" : "progress") at revision \(response.revision)"
            }
            return
                "\(Units.count(response.events.count, "event")), \(last.key.text) at \(last.modRevision)"
        case .leaseGrant, .leaseKeepAlive:
            return "TTL \(ReceivedLeaseResponse(valid: message)?.ttl ?? 0)"
        case .txn where ReceivedTxnResponse(valid: message)?.succeeded == false:
            return "condition failed"
        default: return "revision \(ReceivedHeaderResponse(valid: message)?.revision ?? 0)"
        }
    }
}
