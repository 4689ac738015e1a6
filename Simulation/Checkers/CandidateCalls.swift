// CandidateCalls.swift: the calls that may have created a revision that no response claims.
// Belongs here: indexing those calls. Never here: trying them (RevisionReplay+Gaps.swift).

/// The calls that may have created a revision without a response that says so.
///
/// These are writes with unknown outcomes, and acknowledged lease revocations. A revocation creates a revision only if
/// the lease has keys, which its response does not show.
struct CandidateCalls {
    /// History indexes of acknowledged revocations, by the revision in the response.
    private(set) var revokes: [Int64: [Int]] = [:]
    /// History indexes of all potential writes with unknown outcomes, newest first.
    private var all: [Int] = []
    /// The plain puts in `all`, by key number.
    private var puts: [Int: [Int]] = [:]
    /// The calls in `all` that are not plain puts.
    private var others: [Int] = []
    private let invoked: [Int: UInt64]

    init(history: History, keys: KeyTable) {
        var invoked: [Int: UInt64] = [:]
        for (position, operation) in history.operations.enumerated() {
            switch (operation.request, operation.outcome) {
            case (.put, .unknown), (.deleteRange, .unknown), (.txn, .unknown),
                (.leaseRevoke, .unknown):
                all.append(position)
                invoked[position] = operation.invoked
            case (.leaseRevoke, .answered(_, let response)):
                revokes[response.revision, default: []].append(position)
            default: continue
            }
        }
        all.sort { (invoked[$0] ?? 0, $0) > (invoked[$1] ?? 0, $1) }
        self.invoked = invoked
        for position in all {
            if case .put(let put) = history.operations[position].request,
                let key = keys.number(of: put.key)
            {
                puts[key, default: []].append(position)
            } else {
                others.append(position)
            }
        }
    }

    /// Returns the calls that may have changed all of `keys`, newest first; every call if `keys` is empty.
    func calls(touching keys: [Int]) -> [Int] {
        guard let key = keys.first else { return all }
        guard keys.count == 1, let plain = puts[key] else { return others }
        return (plain + others).sorted {
            (invoked[$0] ?? 0, $0) > (invoked[$1] ?? 0, $1)
        }
    }
}
