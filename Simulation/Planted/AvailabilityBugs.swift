// AvailabilityBugs.swift: the planted bugs in the handling of sick members and spares.
// Belongs here: their summaries. Never here: their implementations (Member/Health, Member/Spares).

extension PlantedBug {
    static let healthBugs: [(name: String, summary: String)] = [
        ("isolationUnnoticed", "A member without a leader reports that it is ready."),
        ("lagUnnoticed", "A member that gets no entries reports that it is ready."),
        (
            "sickMemberKeepsClients",
            "A member that cannot serve keeps its clients, although its peers serve."
        ),
        ("closedWithoutEvidence", "An isolated member turns its clients away."),
        ("closesEarly", "A member turns its clients away while their requests may still succeed."),
        ("neverReopens", "A member that has recovered still turns its clients away."),
        ("cutLinkIgnored", "A leader stays although another voter reaches more members."),
    ]

    static let spareBugs: [(name: String, summary: String)] = [
        ("spareIgnored", "A spare never replaces a dead voter."),
        ("demotionFirst", "An unfit voter is demoted before its spare is promoted."),
        ("promotionFirst", "A spare is promoted first, so that the quorum depends on it."),
        ("newcomerUnproven", "A spare gets a vote without having persisted a new entry."),
        ("domainsIgnored", "Votes are assigned without regard to failure domains."),
    ]
}
