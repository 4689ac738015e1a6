// Finding.swift: one bug found in the program, with its evidence.
// Belongs here: the record. Never here: its formats (Report.swift).

struct Finding {
    let rule: Rule
    let client: Client
    /// What the testbed observed, as sentences in chronological order.
    let evidence: [String]
    /// Whether the requests could also come from a correct program.
    let isSuspicion: Bool
    /// The fault that exposed the bug; nil if there has been none in this test.
    let fault: Fault?

    var faultText: String { fault?.text ?? "none" }
}
