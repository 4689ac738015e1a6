// PublicationTests.swift: which revisions are new, and which loops are notified.
// Belongs here: the rules alone. Never here: publishing (ReplicaTests.swift), watches (WatchHubTests.swift).
// Source: Architecture.md, "Invariants", 4.

import Testing

@testable import Member

@Suite struct PublicationTests {
    @Test("publication: each revision is new once, and a store without any has revision 1")
    func revisions() {
        var publication = Publication(loopCount: 1)
        let first = [0, 4, 9].map { publication.advance(to: $0) }
        #expect(first == [2, 2, 5] && publication.revision == 9)
    }

    @Test("publication: it is watched while at least one loop is subscribed")
    func loops() {
        var publication = Publication(loopCount: 3)
        #expect(publication.loops == 0..<3 && !publication.isWatched)
        publication.setSubscription(by: 1, true)
        #expect(
            publication.isWatched && publication.isWatched(by: 1) && !publication.isWatched(by: 2))
        publication.setSubscription(by: 1, false)
        #expect(!publication.isWatched)
    }
}
