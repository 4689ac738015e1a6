// ClientLog.swift: what clients were answered, and what that says of a trial.
// Belongs here: the columns that clients see; the same in all worlds. Never here: how clients ask (worlds).

/// The answers that the clients of one trial got.
package struct ClientLog: Sendable {
    private struct Response {
        var client: Int
        var kind: Column
        var began: Int
        var ended: Int
    }

    private var responses: [Response] = []

    /// Makes one without answers.
    package init() {}

    /// Notes that a request was answered.
    ///
    /// - Parameters:
    ///   - client: the client's number; those of different kinds have different ones.
    ///   - kind: `write`, `read`, `watch` or `keepalive`.
    ///   - began: when it was asked, in microseconds of the world's clock.
    ///   - ended: when the answer came.
    package mutating func note(client: Int, _ kind: Column, began: Int, ended: Int) {
        responses.append(Response(client: client, kind: kind, began: began, ended: ended))
    }

    /// Fills in what clients have seen of a fault at a time, up to the end of the trial.
    package func fill(
        _ trial: inout Trial, fault: Int, length: Int, writers: Range<Int>,
        timeline: inout Timeline?
    ) {
        for kind in [Column.write, .read, .watch, .keepalive] {
            let first = responses.lazy.filter { $0.kind == kind && $0.began >= fault }.map(\.ended)
                .min()
            trial[kind] = first.map { $0 - fault }
        }
        for response in responses where response.kind == .write || response.kind == .read {
            timeline?.note(at: response.ended - fault, isWrite: response.kind == .write)
        }
        timeline?.endTrial()
        guard !writers.isEmpty else { return }
        var longest = 0
        var unwritable = 0
        for client in writers {
            let gaps = gaps(of: client, fault: fault, end: fault + length)
            longest = max(longest, gaps.longest)
            unwritable += gaps.unwritable
        }
        trial[.gap] = longest
        trial[.unwritable] = unwritable * 100_000 / (length * writers.count)
    }

    /// The longest time without an answer after the fault, and the sum of those that are more than twice as long as
    /// any before it.
    private func gaps(of client: Int, fault: Int, end: Int) -> (longest: Int, unwritable: Int) {
        var last: Int?
        var baselineGap = 0
        var longest = 0
        var unwritable = 0
        for response in responses where response.client == client && response.ended <= end {
            let gap = response.ended - (last ?? response.began)
            last = response.ended
            if response.ended < fault {
                baselineGap = max(baselineGap, gap)
                continue
            }
            longest = max(longest, gap)
            if gap > 2 * baselineGap { unwritable += min(gap, response.ended - fault) }
        }
        let open = end - max(last ?? fault, fault)
        if open > 2 * baselineGap { unwritable += open }
        return (max(longest, open), unwritable)
    }
}
