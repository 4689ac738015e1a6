// WatchChecker.swift: checks that each watch received every matching event once, in order, and in whole revisions.
// Belongs here: iterating over attempts and responses. Never here: one revision's events (WatchComparison.swift).
// Source: Rules.md W1 to W19. The linearized history is the reference.

package struct WatchChecker {
    private let linearization: Linearization
    private let compactions: CompactionTimes

    package init(_ linearization: Linearization) {
        self.linearization = linearization
        compactions = CompactionTimes(history: linearization.history)
    }

    /// Returns all violations, grouped by watch.
    package func check() -> [Violation] {
        linearization.history.watches.flatMap { watch -> [Violation] in
            var walk = Walk(watch: watch, linearization: linearization, compactions: compactions)
            walk.run()
            return walk.violations
        }
    }

    /// The state of checking one watch across all its attempts (one attempt per create request).
    private struct Walk {
        let watch: Watch
        let linearization: Linearization
        let compactions: CompactionTimes
        let comparison: WatchComparison
        var violations: [Violation] = []
        /// Every matching event below this revision has arrived or been reported missing; 0 while unknown.
        var next: Int64 = 0
        /// The start revision of the current attempt; 0 for a watch "from now", which starts at the current revision.
        var start: Int64 = 0
        /// The earliest revision at which a watch "from now" may start.
        ///
        /// Nil if the attempt has a start revision, or once an event or a progress notification has arrived.
        var floor: Int64?
        var lastRevision: Int64 = 0
        var progressed: Int64 = 0
        var isCreated = false
        var isCanceled = false
        var isCancelRequested = false
        /// The highest revision that the next attempt may start from, given the events received and any compaction.
        var resumeFrom: Int64 = 0
        /// Events of a revision that may continue in the next fragment.
        var held: [WatchEvent] = []

        init(watch: Watch, linearization: Linearization, compactions: CompactionTimes) {
            self.watch = watch
            self.linearization = linearization
            self.compactions = compactions
            comparison = WatchComparison(
                watch: watch, linearization: linearization, compactions: compactions)
        }

        mutating func run() {
            for (number, attempt) in watch.attempts.enumerated() {
                begin(attempt, isFirst: number == 0)
                for receipt in attempt.receipts { process(receipt) }
                if let part = held.first { processPartial(of: part.revision) }
                resumeFrom = max(resumeFrom, next)
            }
            guard let goal = watch.mustReach, !isCanceled, !watch.attempts.isEmpty else { return }
            guard isCreated else {
                report(.watchMissing, "was never created, but must have reached \(goal)")
                return
            }
            checkNoneMissing(through: goal, .watchMissing, "by the end of the run")
        }

        mutating func begin(_ attempt: WatchAttempt, isFirst: Bool) {
            if !isFirst, resumeFrom > 0,
                attempt.startRevision == 0 || attempt.startRevision > resumeFrom
            {
                report(
                    .watchResume,
                    "was resumed from \(attempt.startRevision), but had all events only below"
                        + " \(resumeFrom)")
            }
            isCreated = false
            isCanceled = false
            isCancelRequested = attempt.isCancelRequested
            lastRevision = 0
            progressed = 0
            held = []
            start = attempt.startRevision
            next = start
            floor = nil
            if next == 0 {
                floor = (linearization.knowledge.newest(before: attempt.started)?.revision ?? 1) + 1
            }
        }

        mutating func process(_ receipt: WatchReceipt) {
            if isCanceled {
                report(.watchCancel, "got a response at \(receipt.at), after its end")
                return
            }
            if receipt.revision > linearization.store.revision {
                report(
                    .watchHeader,
                    "got header revision \(receipt.revision), beyond the last write, at"
                        + " \(receipt.at)")
            }
            switch receipt.content {
            case .created:
                if isCreated { report(.watchOrder, "was created twice, at \(receipt.at)") }
                isCreated = true
                if floor != nil { next = receipt.revision + 1 }
            case .events(let events, let fragment): process(events, fragment, receipt)
            case .progress: processProgress(receipt)
            case .canceled(let compacted): processCancel(compacted, receipt)
            }
        }

        mutating func process(_ events: [WatchEvent], _ fragment: Bool, _ receipt: WatchReceipt) {
            if !isCreated {
                report(.watchOrder, "got events at \(receipt.at), before its creation")
            }
            if let last = events.map(\.revision).max(), receipt.revision < last {
                report(
                    .watchHeader,
                    "got an event of revision \(last) under the header \(receipt.revision)")
            }
            held += events
            while let first = held.first {
                let group = Array(held.prefix { $0.revision == first.revision })
                // After a fragment, hold back the last revision, because the next response may have more of its events.
                guard !fragment || group.count < held.count else { return }
                held.removeFirst(group.count)
                process(group, of: first.revision, at: receipt.at)
            }
        }

        /// Handles a stream that broke between the fragments of `revision`.
        ///
        /// Earlier revisions must be complete, and the next attempt must deliver `revision` again.
        mutating func processPartial(of revision: Int64) {
            guard revision > next else { return }
            checkNoneMissing(through: revision - 1, .watchMissing, "before a part of \(revision)")
            next = revision
        }

        /// Checks the complete group of events received for one revision.
        mutating func process(_ group: [WatchEvent], of revision: Int64, at time: UInt64) {
            if let low = floor {
                // The first event shows where a watch "from now" began.
                if revision >= low, revision < next { next = revision }
                floor = nil
            }
            guard revision >= next else {
                reportOutOfOrder(group, revision)
                return
            }
            checkNoneMissing(through: revision - 1, .watchMissing, "before \(revision)")
            violations += comparison.compare(group, revision: revision, at: time)
            lastRevision = revision
            next = revision + 1
        }

        mutating func reportOutOfOrder(_ group: [WatchEvent], _ revision: Int64) {
            let keys = Describe.list(group.map { Describe.bytes($0.key) })
            let what = "got \(keys) of revision \(revision)"
            if revision <= progressed, revision > lastRevision {
                report(.watchProgress, "\(what) after a progress notification for \(progressed)")
            } else if lastRevision == 0 {
                report(.watchWrong, "\(what), but requested nothing before \(next)")
            } else if comparison.wants(group, revision) {
                let isPart = revision == lastRevision
                let isWhole = group.count == comparison.expected(at: revision).count
                report(
                    isPart && !isWhole ? .watchAtomic : .watchDuplicate,
                    "\(what) again or in a second response, after \(lastRevision)")
            } else {
                report(.watchOrder, "\(what) after \(lastRevision)")
            }
        }

        mutating func processProgress(_ receipt: WatchReceipt) {
            if !isCreated {
                report(.watchOrder, "got progress at \(receipt.at), before its creation")
            }
            if receipt.revision < max(lastRevision, progressed) {
                report(
                    .watchProgress,
                    "got a progress notification for \(receipt.revision) after \(max(lastRevision, progressed))"
                )
            } else if receipt.revision + 1 < start {
                report(
                    .watchProgress,
                    "got a progress notification for \(receipt.revision), but begins only at \(start)"
                )
            }
            checkNoneMissing(through: receipt.revision, .watchProgress, "yet progress was reported")
            progressed = max(progressed, receipt.revision)
            next = max(next, receipt.revision + 1)
            floor = nil
        }

        mutating func processCancel(_ compacted: Int64, _ receipt: WatchReceipt) {
            isCanceled = true
            guard compacted != 0 else {
                if !isCancelRequested {
                    report(.watchCancel, "was canceled at \(receipt.at) without a cancel request")
                }
                return
            }
            if !compactions.wasBegun(compacted, by: receipt.at) {
                report(
                    .watchCancel,
                    "was canceled for compaction at \(compacted), which no client requested")
            } else if floor == nil, next >= compacted {
                report(
                    .watchCancel,
                    "was canceled for compaction at \(compacted), but only needs revisions from \(next)"
                )
            }
            resumeFrom = max(resumeFrom, compacted)
        }

        /// Reports the first matching event up to `revision` that has not arrived.
        mutating func checkNoneMissing(
            through revision: Int64, _ rule: Violation.Rule, _ when: String
        ) {
            let last = min(revision, linearization.store.revision)
            guard next >= 1, next <= last else { return }
            for missing in next...last {
                guard let event = comparison.expected(at: missing).first else { continue }
                report(
                    rule,
                    "did not get the change of \(Describe.bytes(event.key)) at revision \(missing)"
                        + " \(when)")
                return
            }
        }

        mutating func report(_ rule: Violation.Rule, _ text: String) {
            violations.append(
                Violation(
                    rule, watches: [watch.number],
                    "watch \(watch.number) (client \(watch.client)) of \(Describe.span(watch.span))"
                        + " \(text)"))
        }
    }
}
