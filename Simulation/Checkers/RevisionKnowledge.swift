// RevisionKnowledge.swift: when each revision was first known to exist.
// Belongs here: the times of response headers. Never here: the contents of revisions (ModelStore.swift).
// Why: a revision that a client has seen is committed. It was created no later than that, and a linearizable call that
// begins afterward must not return an older one.

internal import BinarySearch

/// The bounds on revisions and times that follow from the response headers of a history.
package struct RevisionKnowledge: Sendable {
    /// A revision in a response header, and the time at which a client received it.
    package struct Observation: Sendable {
        package let at: UInt64
        package let revision: Int64
        /// The number of the operation that returned the revision; nil for a watch response.
        package let operation: Int?
    }

    /// The observations that raised the highest known revision, in time order.
    private let runningMaximum: [Observation]
    /// For each revision from 0 on, when it or a later revision was first observed.
    private let firstSeen: [UInt64]

    /// The highest revision that any client observed; 1 if there is none.
    package let maxRevision: Int64

    /// Indexes all response headers, ignoring revisions above `limit`, which are impossible.
    package init(history: History, limit: Int64) {
        var observations: [Observation] = []
        for operation in history.operations {
            guard let completion = operation.completion else { continue }
            observations.append(
                Observation(
                    at: completion.at, revision: completion.response.revision,
                    operation: operation.number))
        }
        for watch in history.watches {
            for attempt in watch.attempts {
                for receipt in attempt.receipts {
                    observations.append(
                        Observation(at: receipt.at, revision: receipt.revision, operation: nil))
                }
            }
        }
        observations.removeAll { $0.revision > limit || $0.revision < 1 }
        observations.sort { ($0.at, $0.revision) < ($1.at, $1.revision) }
        var runningMaximum: [Observation] = []
        for observation in observations
        where observation.revision > runningMaximum.last?.revision ?? 0 {
            runningMaximum.append(observation)
        }
        self.runningMaximum = runningMaximum
        maxRevision = max(1, runningMaximum.last?.revision ?? 1)
        var firstSeen: [UInt64] = []
        for observation in runningMaximum {
            while firstSeen.count <= Int(observation.revision) { firstSeen.append(observation.at) }
        }
        self.firstSeen = firstSeen
    }

    /// The newest revision that was known before a time; nil if none was.
    package func newest(before time: UInt64) -> Observation? {
        let count = runningMaximum.indices.partitionPoint { runningMaximum[$0].at < time }
        return count > 0 ? runningMaximum[count - 1] : nil
    }

    /// When `revision` or a later one was first observed, which is an upper bound on its creation time.
    package func firstSeen(_ revision: Int64) -> UInt64 {
        guard revision >= 0, revision < Int64(firstSeen.count) else { return .max }
        return firstSeen[Int(revision)]
    }
}
