// TreeChecker.swift: checks the guarantees of API v2: ordering by index, waits that miss no event, and no early expiry.
// Belongs here: the checks. Never here: recording (Clients/TreeClient.swift), the model (TreeModel.swift).
//
// No search is needed: each change has an index, and the members' recent events are recorded during the run. A call
// whose response was lost either appears among those events or had no effect.

@testable import Etcd

/// Checks the API v2 history of one run.
package struct TreeChecker {
    private let history: TreeHistory
    /// The maximum drift between two clocks, in parts per million.
    private let driftPerMillion: UInt64
    private var model = TreeModel()
    private var violations: [Violation] = []
    /// The call that wrote each value.
    private var writers: [String: TreeHistory.Call] = [:]
    /// The calls that may have deleted each path.
    private var removers: [String: [TreeHistory.Call]] = [:]
    /// The parsed JSON of every event, in index order.
    private var texts: [TreeEventText] = []
    /// The values applied so far, to detect a write that is applied twice.
    private var stored: Set<String> = []

    package static func check(
        _ history: TreeHistory, driftPerMillion: UInt64 = 0
    ) -> [Violation] {
        // The checks are unsound if any event is missing from the record.
        guard !history.isIncomplete else { return [] }
        var checker = TreeChecker(history: history, driftPerMillion: driftPerMillion)
        checker.run()
        return checker.violations
    }

    private init(history: TreeHistory, driftPerMillion: UInt64) {
        self.history = history
        self.driftPerMillion = driftPerMillion
        for call in history.calls {
            if let value = call.request.value { writers[value] = call }
            if call.request == .delete || call.request == .clear {
                removers[call.path, default: []].append(call)
            }
        }
    }

    private mutating func report(_ text: String) {
        violations.append(Violation(.tree, text))
    }

    private mutating func run() {
        var reads = history.calls.compactMap {
            call -> (index: Int64, call: TreeHistory.Call)? in
            switch call.outcome {
            case .responded(let index, _) where !call.changes: (index, call)
            case .refused(let index, _): (index, call)
            default: nil
            }
        }.sorted { ($0.index, $0.call.invoked) < ($1.index, $1.call.invoked) }[...]
        var last = history.events.first.map { $0.index - 1 } ?? .max
        checkReads(&reads, through: last)
        for event in history.events {
            guard event.index == last + 1 else {
                return report("change \(event.index) follows \(last)")
            }
            last = event.index
            do throws(JSONError) {
                let text = try TreeEventText(event.body)
                texts.append(text)
                apply(event, text)
            } catch {
                return report("change \(event.index) cannot be read: \(error)")
            }
            checkReads(&reads, through: last)
        }
        if let beyond = reads.first {
            report("\(Self.text(beyond.call)) completed at \(beyond.index), after all changes")
        }
        checkOrder()
        checkWaits()
    }

    // MARK: changes

    /// Checks an event against the model, and then applies it.
    private mutating func apply(_ event: TreeHistory.Event, _ text: TreeEventText) {
        guard let node = text.node, node.modified == event.index else {
            return report("change \(event.index) reports a different index")
        }
        let existing = model.keys[node.key]
        let exists = existing != nil || model.directories.contains(node.key)
        if let previous = text.previous, !previous.isDirectory {
            let shown = [previous.value ?? "", "\(previous.created)", "\(previous.modified)"]
            let kept = existing.map { [$0.value, "\($0.created)", "\($0.modified)"] }
            if kept != shown {
                report(
                    "change \(event.index) of \(node.key) shows \(shown) instead of \(kept ?? [])"
                )
            }
        } else if text.previous == nil, exists {
            report("change \(event.index) of \(node.key) has the wrong previous value")
        }
        guard !["delete", "expire", "compareAndDelete"].contains(text.action) else {
            if !exists {
                report("change \(event.index) removes \(node.key), which does not exist")
            }
            if text.action == "expire" {
                checkTime(event, node.key, existing)
            } else if !removers[node.key, default: []].contains(where: {
                $0.mayHaveRemoved(node.key, by: event)
            }) {
                report("no client requested change \(event.index), which removes \(node.key)")
            }
            return model.remove(node.key)
        }
        let value = node.value ?? ""
        guard let call = writers[value], call.mayHaveStored(value, at: node.key, as: text.action)
        else {
            return report("no client requested change \(event.index) of \(node.key) to \(value)")
        }
        guard stored.insert(value).inserted else {
            return report("change \(event.index) of \(node.key) was applied twice")
        }
        if case .responded(let index, _) = call.outcome, index != event.index {
            report("\(Self.text(call)) returned index \(index), but was applied at \(event.index)")
        }
        if case .swap(_, let expected) = call.request, existing?.value != expected {
            report(
                "change \(event.index) of \(node.key) was applied although its comparison failed")
        }
        if text.action == "create", exists {
            report("change \(event.index) created \(node.key), which already existed")
        }
        var expiresAt: UInt64?
        if case .set(_, let seconds?) = call.request {
            let time = seconds * 1_000_000
            expiresAt = call.invoked + time - time * driftPerMillion / 1_000_000
        }
        let keeps = text.action == "update" || text.action == "compareAndSwap"
        let created = keeps ? existing?.created ?? 0 : event.index
        if node.created != created {
            report("change \(event.index) of \(node.key) has the wrong creation index")
        }
        model.store(
            TreeModel.Key(
                value: value, created: created, modified: event.index, expiresAt: expiresAt),
            at: node.key)
    }

    private mutating func checkTime(
        _ event: TreeHistory.Event, _ path: String, _ key: TreeModel.Key?
    ) {
        guard let end = key?.expiresAt else {
            return report("change \(event.index) expired \(path), which has no TTL")
        }
        guard event.seen < end else { return }
        report("\(path) expired \(end - event.seen) us early, in change \(event.index)")
    }

    // MARK: reads and errors

    private mutating func checkReads(
        _ reads: inout ArraySlice<(index: Int64, call: TreeHistory.Call)>, through index: Int64
    ) {
        while let next = reads.first, next.index <= index {
            reads.removeFirst()
            do throws(JSONError) {
                guard try !matchesModel(next.call) else { continue }
                report("\(Self.text(next.call)) got a wrong response at \(next.index)")
            } catch {
                report("the response to \(Self.text(next.call)) cannot be read: \(error)")
            }
        }
    }

    /// Whether the model's current state explains the response to a call that changed nothing.
    private func matchesModel(_ call: TreeHistory.Call) throws(JSONError) -> Bool {
        let key = model.keys[call.path]
        let isDirectory = model.directories.contains(call.path)
        switch call.outcome {
        case .refused(_, 100): return key == nil && !isDirectory
        case .refused(_, 105): return key != nil || isDirectory
        case .refused(_, 101):
            guard case .swap(_, let expected) = call.request else { return false }
            return key.map { $0.value != expected } ?? false
        case .refused, .unknown, .undelivered: return false
        case .responded(_, let body):
            guard let node = try TreeEventText(body).node else { return false }
            guard node.isDirectory else { return key.map { node.shows($0) } ?? false }
            let children = model.keys(in: call.path)
            return isDirectory && node.children.map(\.key) == children.map(\.path)
                && zip(node.children, children).allSatisfy { $0.shows($1.key) }
        }
    }

    // MARK: order and waits

    /// Checks that the order of indexes respects real time, and that each write's response equals its event.
    private mutating func checkOrder() {
        // A change at index i gets position 2i. A read or an error that reports i comes just after it, at 2i + 1.
        let known = history.calls.compactMap { call -> (position: Int64, call: TreeHistory.Call)? in
            if case .read(isLocal: true) = call.request { return nil }
            switch call.outcome {
            case .responded(let index, _): return (2 * index + (call.changes ? 0 : 1), call)
            case .refused(let index, _): return (2 * index + 1, call)
            case .unknown, .undelivered: return nil
            }
        }.sorted { ($0.position, $0.call.invoked) < ($1.position, $1.call.invoked) }
        var lastBegun: UInt64 = 0
        var begunHere: (position: Int64, latest: UInt64) = (0, 0)
        for (position, call) in known {
            if position != begunHere.position {
                lastBegun = max(lastBegun, begunHere.latest)
                begunHere = (position, 0)
            }
            begunHere.latest = max(begunHere.latest, call.invoked)
            if let ended = call.ended, ended < lastBegun {
                return report("\(Self.text(call)) violates the real-time order of calls")
            }
        }
        // The response to a write must equal the recorded event at its index.
        for call in history.calls where call.changes {
            guard case .responded(let index, let body) = call.outcome else { continue }
            let first = history.events.first?.index ?? 0
            let position = Int(index - first)
            guard history.events.indices.contains(position), history.events[position].body == body
            else {
                return report(
                    "\(Self.text(call)) returned index \(index), but that change is missing")
            }
        }
    }

    /// Checks that each wait received the first matching event.
    private mutating func checkWaits() {
        guard let first = history.events.first?.index else { return }
        for wait in history.waits {
            let begin = min(texts.count, max(0, Int(wait.from - first)))
            let position = texts[begin...].firstIndex { wait.concerns($0) }
            let expected = position.map { history.events[$0] }
            guard expected?.body != wait.body else { continue }
            report(
                "client \(wait.client) waited for \(wait.path) from index \(wait.from) and received "
                    + "\(String(decoding: wait.body.prefix(200), as: UTF8.self)) instead of change "
                    + "\(expected?.index ?? 0)")
        }
    }

    private static func text(_ call: TreeHistory.Call) -> String {
        "client \(call.client)'s \(call.request) of \(call.path), begun at \(call.invoked) us,"
    }
}

extension TreeHistory.Call {
    /// Whether the call is a write.
    var changes: Bool {
        if case .read = request { false } else { true }
    }

    /// Whether this call can explain the deletion of `path` in `event`.
    fileprivate func mayHaveRemoved(_ path: String, by event: TreeHistory.Event) -> Bool {
        guard request == .delete || request == .clear, path == self.path, invoked <= event.seen
        else { return false }
        switch outcome {
        case .responded(let index, _): return index == event.index
        case .unknown: return true
        case .refused, .undelivered: return false
        }
    }

    /// Whether this call can explain a write at `path` with `action`.
    fileprivate func mayHaveStored(_ value: String, at path: String, as action: String) -> Bool {
        switch outcome {
        case .refused, .undelivered: return false
        case .responded, .unknown: break
        }
        switch request {
        case .set: return action == "set" && path == self.path
        case .create: return action == "create" && path == self.path
        case .update: return action == "update" && path == self.path
        case .swap: return action == "compareAndSwap" && path == self.path
        case .append: return action == "create" && TreeModel.isDescendant(path, in: self.path)
        case .delete, .clear, .read: return false
        }
    }
}

extension TreeHistory.Wait {
    /// Whether the event matches this wait.
    fileprivate func concerns(_ event: TreeEventText) -> Bool {
        guard let node = event.node else { return false }
        if node.key == path { return true }
        if node.isDirectory, event.action == "delete", TreeModel.isDescendant(path, in: node.key) {
            return true
        }
        return isRecursive && TreeModel.isDescendant(node.key, in: path)
    }
}

extension TreeNodeText {
    fileprivate func shows(_ key: TreeModel.Key) -> Bool {
        value == key.value && created == key.created && modified == key.modified
    }
}
