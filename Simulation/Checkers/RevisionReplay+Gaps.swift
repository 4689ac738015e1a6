// RevisionReplay+Gaps.swift: searches for the writers of revisions that no response claims.
// Belongs here: candidates and backjumping. Never here: the replay loop (RevisionReplay.swift).
// Source: conflict-directed backjumping (Prosser 1993), by keys instead of variables.

extension RevisionReplay {
    /// A possible cause of a revision.
    enum Candidate {
        case call(Int)
        case expiry(lease: Int64, keys: [Int])
    }

    /// A revision with the candidates that are left to try.
    struct Guess {
        let revision: Int64
        var candidates: ArraySlice<Candidate>
        /// The keys that any candidate reads or writes.
        var footprint: Footprint
        /// The keys of all contradictions that made the search jump back to this guess.
        var conflict = Footprint()
        /// The history index of the call that is currently assumed; nil for an expiry.
        var call: Int?
    }

    /// Pushes a guess for an unclaimed revision; returns a contradiction if no candidate fits.
    mutating func guess(at revision: Int64) -> Contradiction? {
        var footprint = Footprint()
        let found = candidates(at: revision, footprint: &footprint)
        guesses.append(Guess(revision: revision, candidates: found[...], footprint: footprint))
        if tryNext() { return nil }
        let guess = guesses.removeLast()
        var keys = guess.footprint
        keys.formUnion(leasedKeys)
        return Contradiction(
            revision: revision, violation: unexplained(revision), keys: keys, isUnexplained: true)
    }

    /// Backtracks to the newest guess that involves `keys` and has another candidate; returns its revision, if any.
    mutating func backjump(from keys: Footprint, isUnexplained: Bool) -> Int64? {
        var keys = keys
        var isUnexplained = isUnexplained
        while var guess = guesses.popLast() {
            undo(to: guess.revision - 1)
            if let call = guess.call { usedCalls.remove(call) }
            guess.call = nil
            guard guess.footprint.overlaps(keys) else { continue }
            // If watches show all changes of the revision, every candidate has the same effect, so trying another
            // cannot correct a wrong response. It helps only with an unexplained later revision, by freeing the call
            // that this guess had assumed.
            if !isUnexplained, watches?.determines(guess.revision) == true { continue }
            guess.conflict.formUnion(keys)
            guesses.append(guess)
            if tryNext() { return guess.revision }
            guesses.removeLast()
            isUnexplained = true
            keys = guess.conflict
            keys.formUnion(guess.footprint)
            keys.formUnion(leasedKeys)
        }
        return nil
    }

    /// Applies the next fitting candidate of the newest guess; returns false if there is none.
    private mutating func tryNext() -> Bool {
        guard var guess = guesses.popLast() else { return false }
        defer { guesses.append(guess) }
        while let candidate = guess.candidates.popFirst() {
            trials += 1
            switch candidate {
            case .call(let position):
                _ = store.perform(history.operations[position].request)
                if fits(guess.revision) {
                    guess.call = position
                    usedCalls.insert(position)
                    note(.operation(position))
                    return true
                }
            case .expiry(let lease, let deletedKeys):
                let whole = store.keys(ofLease: lease).count == deletedKeys.count
                if store.expire(deletedKeys), fits(guess.revision) {
                    note(.expiry(lease: lease, whole: whole))
                    return true
                }
            }
            store.undo(to: guess.revision - 1)
        }
        return false
    }

    /// Whether the newest revision agrees with every observation of it.
    private func fits(_ revision: Int64) -> Bool {
        guard store.revision == revision, watches?.contradiction(store) == nil else {
            return false
        }
        var left = evidence.traces(at: revision)
        for change in store.changes(of: revision) {
            if evidence.isUnchanged(change.key, at: revision) { return false }
            // A key deleted and put again in one revision shows only its last state.
            guard change.slot == store.versions[change.key].count - 1 else { continue }
            let version = store.versions[change.key][change.slot]
            guard let trace = left.removeValue(forKey: change.key) else { continue }
            switch trace {
            case .deleted: if version.isLive { return false }
            case .touched: if !version.isLive { return false }
            case .put(let item):
                guard version.isLive, store.keyValue(change.key, version) == item else {
                    return false
                }
            }
        }
        return left.isEmpty
    }

    private func candidates(at revision: Int64, footprint: inout Footprint) -> [Candidate] {
        let deadline = knowledge.firstSeen(revision)
        let traces = evidence.traces(at: revision)
        let revokes = candidateCalls.revokes[revision] ?? []
        var wanted: [Int] = []
        // Newest first, because a call with a lost response is usually applied soon or never.
        var calls: [Int] = []
        var ranges: [Range<Int>] = []
        let possible = candidateCalls.calls(touching: traces.keys.sorted())
        for position in possible where history.operations[position].invoked <= deadline {
            let request = history.operations[position].request
            guard evidence.pinnedRevisions[position] ?? revision == revision,
                mayFit(request, revision, traces)
            else { continue }
            ranges += Footprint(request, keys: keys).ranges
            if case .leaseRevoke = request { ranges += leasedKeys.ranges }
            if usedCalls.contains(position) { continue }
            if case .put(let put) = request, let key = keys.number(of: put.key),
                evidence.hasUnknownWrite(key, at: revision)
            {
                wanted.append(position)
            } else {
                calls.append(position)
            }
        }
        let expiryCandidates = expiries(at: revision, deadline, traces)
        if !expiryCandidates.isEmpty || !revokes.isEmpty { ranges += leasedKeys.ranges }
        footprint = Footprint(ranges)
        // For an unobserved revision, try expiries before arbitrary calls. Otherwise the search could assume each call
        // with an unknown outcome in turn, and notice the missed expiry only at the next read of the lease's keys.
        guard traces.isEmpty else {
            return (revokes + wanted + calls).map { .call($0) } + expiryCandidates
        }
        return (revokes + wanted).map { .call($0) } + expiryCandidates + calls.map { .call($0) }
    }

    /// Cheaply rules out a plain put that contradicts the evidence, without executing it.
    private func mayFit(
        _ request: Request, _ revision: Int64, _ traces: [Int: GapEvidence.Trace]
    ) -> Bool {
        guard case .put(let put) = request, let key = keys.number(of: put.key) else { return true }
        if traces.count > 1 || evidence.isUnchanged(key, at: revision) { return false }
        if traces.isEmpty { return true }
        switch traces[key] {
        case .put(let item): return put.ignoreValue || item.value == put.value
        case .touched: return true
        case .deleted, nil: return false
        }
    }

    private func expiries(
        at revision: Int64, _ deadline: UInt64, _ traces: [Int: GapEvidence.Trace]
    ) -> [Candidate] {
        let seen = traces.keys.sorted()
        guard seen.allSatisfy({ traces[$0] == .deleted }) else { return [] }
        var leases = store.activeLeases
        if let first = seen.first {
            guard let lease = store.newest(first)?.lease, lease != 0 else { return [] }
            leases = [lease]
        }
        var found: [Candidate] = []
        for lease in leases
        where allowsEarlyExpiry || leaseTimeline.mustLive(lease, by: deadline) <= deadline {
            let all = store.keys(ofLease: lease)
            found.append(.expiry(lease: lease, keys: all))
            if allowsEarlyExpiry, !seen.isEmpty, seen.count < all.count {
                found.append(.expiry(lease: lease, keys: seen))
            }
        }
        return found
    }

    private func unexplained(_ revision: Int64) -> Violation {
        let traces = evidence.traces(at: revision)
        let seen = traces.keys.sorted().map { key -> String in
            switch traces[key] {
            case .put(let item): "put \(Describe.keyValue(item))"
            case .deleted: "delete \(Describe.bytes(keys.keys[key]))"
            case .touched, nil: "change of \(Describe.bytes(keys.keys[key]))"
            }
        }
        return Violation(
            .unexplained,
            "no request or lease expiry explains revision \(revision), first seen by"
                + " \(knowledge.firstSeen(revision)); observed: \(Describe.list(seen))")
    }
}
