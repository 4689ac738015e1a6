// MigrationState.swift: the persistent state of a member that migrates from etcd, and its text format.
// Belongs here: the file `takeover` of the data directory. Never here: the voting rules (MigrationVote.swift).
//
//   martlet takeover 1
//   etcd CAT...                       which entries etcd's log has (EtcdLogOutline), in base64; the same
//                                     bytes carry `source` as a field that earlier releases skip
//   ballot 9 8e9e05c52164694d         the newest ballot, and whom this member voted for in it; 0 for nobody
//   pages 9 1052672 SHA256            the ballot they were taken in, their bytes, and what tells them from others
//   voters 8e9e05c52164694d ...       who votes from these pages on, if etcd's log here names others
//   founded SHA256                    the cluster runs on these pages

internal import Etcd

/// The database that the migrated cluster starts from.
package struct MigrationImage: FieldMessage, Hashable {
    /// Its SHA-256, in hexadecimal; empty for none.
    package var digest = ""
    package var byteCount: UInt64 = 0

    package static var empty: Self { Self() }

    mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure) {
        try fields.field(1, &digest)
        try fields.field(2, &byteCount)
    }

    /// Whether a text can be a digest.
    package static func isDigest(_ text: some StringProtocol) -> Bool {
        text.utf8.count == 64
            && text.utf8.allSatisfy {
                (UInt8(ascii: "0")...UInt8(ascii: "9")).contains($0)
                    || (UInt8(ascii: "a")...UInt8(ascii: "f")).contains($0)
            }
    }
}

/// The last entry of the log that pages were made of.
struct MigrationSource: FieldMessage, Hashable {
    var term: UInt64 = 0
    var index: UInt64 = 0

    static var empty: Self { Self() }

    mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure) {
        try fields.field(1, &term)
        try fields.field(2, &index)
    }

    /// Whether a log has a committed entry that the pages lack.
    ///
    /// The elected member had all that was committed, so etcd has run again since: after a rollback, for example.
    func lacksEntries(of log: EtcdLogOutline) -> Bool {
        #if SIMULATION
            if PeerBug.outdatedPagesAccepted.isPlanted { return false }
            // This check would catch what these two bugs cause, and hide them from the simulator.
            if [.takeoverIgnoresLog, .takeoverMakesAnew].contains(ServerBug.planted) {
                return false
            }
        #endif
        return log.committed > index || log.term(of: log.committed) ?? 0 > term
    }
}

extension MigrationSource {
    /// The end of a log.
    init(_ log: EtcdLogOutline) { self.init(term: log.lastTerm, index: log.last) }
}

/// The fields that follow those of the outline in the file.
private struct OutlineSuffix: FieldMessage, Hashable {
    var source: MigrationSource?

    static var empty: Self { Self() }

    mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure) {
        try fields.field(15, &source)
    }
}

/// The state that must survive a crash; persisted before any message that depends on it is sent.
package struct MigrationState: Equatable, Sendable {
    /// How far etcd's log went when this member promised something.
    package var outline = EtcdLogOutline()
    /// The newest ballot that this member knows; of an older one it takes nothing.
    var ballot: UInt64 = 0
    /// Whom it voted for in that ballot; 0 for nobody.
    var vote: UInt64 = 0
    /// The pages it holds, whole and durable.
    package var image: MigrationImage?
    /// The ballot in which it took these.
    var imageBallot: UInt64 = 0
    /// Who votes as the log has it that they were made of; empty if this member's names the same.
    var imageVoters: [UInt64] = []
    /// The pages that the cluster runs on; empty until that is known.
    package var finalDigest = ""
    /// What those pages were made of, or else the pages that it holds; nil if an earlier release has not recorded it.
    var source: MigrationSource?

    /// The same, or this member's own log: the pages have at least what that had committed.
    var knownSource: MigrationSource { source ?? MigrationSource(outline) }

    /// Identifies the migration among several of the same etcd cluster; 0 until it is complete.
    var migration: UInt64 { UInt64(finalDigest.suffix(16), radix: 16) ?? 0 }

    /// Whether the asker has entries that etcd committed, or a restored database, that the pages lack.
    package func lacksEntries(of request: MigrationRequest) -> Bool {
        let restored = request.outline.restoredRevision
        return knownSource.lacksEntries(of: request.outline)
            || (restored != 0 && restored != outline.restoredRevision)
    }

    private static let firstLine = "martlet takeover 1"

    /// Nothing is promised yet.
    package init(_ outline: EtcdLogOutline) {
        self.outline = outline
    }

    /// Reads the file's text; nil if it is not of this form.
    package init?(text: String) {
        let lines = text.split(separator: "\n").map { $0.split(separator: " ") }
        guard lines.first?.joined(separator: " ") == Self.firstLine else { return nil }
        for words in lines.dropFirst() {
            guard let word = words.first, read(word, words.dropFirst().map(String.init)) else {
                return nil
            }
        }
    }

    private mutating func read(_ word: Substring, _ values: [String]) -> Bool {
        switch (word, values.count) {
        case ("etcd", 1):
            guard let bytes = Base64.decode(values[0].utf8Bytes),
                let outline = EtcdLogOutline(valid: bytes)
            else { return false }
            self.outline = outline
            source = OutlineSuffix(valid: bytes)?.source
        case ("ballot", 2):
            guard let ballot = UInt64(values[0]), let vote = UInt64(values[1], radix: 16) else {
                return false
            }
            (self.ballot, self.vote) = (ballot, vote)
        case ("pages", 3):
            guard let ballot = UInt64(values[0]), let byteCount = UInt64(values[1]),
                MigrationImage.isDigest(values[2])
            else { return false }
            image = MigrationImage(digest: values[2], byteCount: byteCount)
            imageBallot = ballot
        case ("voters", 1...):
            imageVoters = values.compactMap { UInt64($0, radix: 16) }
            return imageVoters.count == values.count
        case ("founded", 1) where MigrationImage.isDigest(values[0]): finalDigest = values[0]
        default: return false
        }
        return true
    }

    /// The file's text.
    package var text: String {
        var log: [UInt8] = []
        let bytes = outline.encoded() + OutlineSuffix(source: source).encoded()
        bytes.withUnsafeBytes { Base64.encode($0, into: &log) }
        var lines = [
            Self.firstLine, "etcd \(String(decoding: log, as: UTF8.self))",
            "ballot \(ballot) \(vote.idText)",
        ]
        if let image { lines.append("pages \(imageBallot) \(image.byteCount) \(image.digest)") }
        if !finalDigest.isEmpty {
            lines.append("founded \(finalDigest)")
        } else if !imageVoters.isEmpty {
            lines.append("voters \(imageVoters.map(\.idText).joined(separator: " "))")
        }
        return lines.map { $0 + "\n" }.joined()
    }
}
