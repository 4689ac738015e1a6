// Finding.swift: one mistake of a client, with its evidence.
// Belongs here: the record. Never here: its formats (Report.swift).

import SimulationShared

struct Finding {
    let rule: Rule
    let client: String
    let lane: Int
    /// What the testbed saw, as sentences in the order of time.
    let evidence: [String]
    /// Whether the requests could also come from a correct program.
    let isSuspicion: Bool
    /// The fault that came last before it.
    let fault: String
    let time = Moment.now
}
