// ClientLog.swift: records client responses and derives a trial's client-side metrics.
// Belongs here: those metrics, for all worlds. Never here: sending requests (the worlds).

/// The responses that the clients of one trial received.
package struct ClientLog: Sendable {
    private struct Response {
        var client: Int
        var kind: Column
        var began: Int
        var ended: Int
    }

    private var responses: [Response] = []

    package init() {}

    /// Records a response.
    ///
    /// - Parameters:
    ///   - client: the client's number, unique across all kinds.
    ///   - kind: `write`, `read`, `watch` or `keepalive`.
    ///   - began: when the request was sent, in microseconds of the world's clock.
    ///   - ended: when the response arrived.
    package mutating func note(client: Int, _ kind: Column, began: Int, ended: Int) {
        responses.append(Response(client: client, kind: kind, began: began, ended: ended))
    }

    /// Fills in the client-side columns and the timeline for the `length` microseconds after the time `fault`.
    ///
    /// - Parameter sites: the site of each of the `writers`; empty without sites.
    package func fill(
        _ trial: inout Trial, fault: Int, length: Int, writers: Range<Int>, sites: [String] = [],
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
        // One write per trial makes the samples independent, so that quantiles over trials are those of writes. It is
        // not the last write, because the wait after a slow one is shorter, and the fault less likely to fall into it.
        for (client, site) in zip(writers, sites) {
            let write = responses.filter { $0.client == client && $0.ended < fault }.dropLast().last
            trial[.writeLatency(site: site)] = write.map { $0.ended - $0.began }
        }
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

    /// Measures the gaps between a client's responses after the fault, including the gap that is still open at `end`.
    ///
    /// - Returns: the longest gap, and the time spent in gaps over twice as long as any gap before the fault.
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
