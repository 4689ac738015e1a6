// Finding.swift: one bug found in a client, with its evidence.
// Belongs here: the record. Never here: its formats (Report.swift).

import SimulationShared

struct Finding {
    let rule: Rule
    let client: String
    let lane: Int
    /// What the testbed observed, as sentences in chronological order.
    let evidence: [String]
    /// Whether the requests could also come from a correct program.
    let isSuspicion: Bool
    /// The most recent fault before the finding.
    let fault: String
    let time = Moment.now
}
