// MigrationState.swift: the persistent state of a member that migrates from etcd, and its text format.
// Belongs here: the file `takeover` of the data directory. Never here: the voting rules (MigrationVote.swift).
//
//   martlet takeover 1
//   etcd CAT...                       which entries etcd's log has (EtcdLogOutline), in base64; the same
//                                     bytes carry `source` as a field that earlier releases skip
//   ballot 9 8e9e05c52164694d         the newest ballot, and this member's vote in it; 0 for none
//   pages 9 1052672 SHA256            the image: the ballot in which it was accepted, its size and its digest
//   voters 8e9e05c52164694d ...       the image's voters, if they differ from those in the local etcd log
//   founded SHA256                    the digest of the image on which the cluster runs

internal import Etcd
internal import Raft

/// The database that the migrated cluster starts from.
package struct MigrationImage: FieldMessage, Hashable {
    /// The database's SHA-256 in hexadecimal; empty if there is no image.
    package var digest = ""
    package var byteCount: UInt64 = 0

    package static var empty: Self { Self() }

    mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure) {
        try fields.field(1, &digest)
        try fields.field(2, &byteCount)
    }

    package static func isDigest(_ text: some StringProtocol) -> Bool {
        text.utf8.count == 64
            && text.utf8.allSatisfy {
                (UInt8(ascii: "0")...UInt8(ascii: "9")).contains($0)
                    || (UInt8(ascii: "a")...UInt8(ascii: "f")).contains($0)
            }
    }
}

/// The last entry of the etcd log from which an image was built.
struct MigrationSource: FieldMessage, Hashable {
    var term: UInt64 = 0
    var index: UInt64 = 0

    static var empty: Self { Self() }

    mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure) {
        try fields.field(1, &term)
        try fields.field(2, &index)
    }

    /// Whether `log` has a committed entry that the image lacks.
    ///
    /// The image has every entry that was committed when it was built. So if this returns true, etcd has run again
    /// since then, as it does after a rollback.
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
    /// The position of the log's last entry.
    init(_ log: EtcdLogOutline) { self.init(term: log.lastTerm, index: log.last) }
}

/// Fields that are appended to the encoded outline in the file's `etcd` line, where earlier releases skip them.
private struct OutlineSuffix: FieldMessage, Hashable {
    var source: MigrationSource?

    static var empty: Self { Self() }

    mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure) {
        try fields.field(15, &source)
    }
}

/// The state that must survive a crash; persisted before any message that depends on it is sent.
package struct MigrationState: Equatable, Sendable {
    /// The outline of the local etcd log at the time at which this member voted or accepted an image.
    package var outline = EtcdLogOutline()
    /// The newest ballot (election term) that this member has joined; older `vote` and `hold` requests are rejected.
    var ballot: UInt64 = 0
    /// The member that this one voted for in `ballot`; `nobody` for none.
    var vote = MemberID.nobody
    /// The complete, durable image that this member holds, if any.
    package var image: MigrationImage?
    var imageBallot: UInt64 = 0
    /// The voters in the log from which `image` was built; empty if the local log has the same voters.
    var imageVoters: [MemberID] = []
    /// The digest of the image on which the cluster runs; empty until the migration is complete.
    package var finalDigest = ""
    /// The log position from which the final image (or else `image`) was built; nil if an earlier release omitted it.
    var source: MigrationSource?

    /// `source` if it is known; otherwise the end of the local log, because the image has that log's committed entries.
    var knownSource: MigrationSource { source ?? MigrationSource(outline) }

    /// Distinguishes this migration from other migrations of the same etcd cluster; 0 until it is complete.
    var migrationID: UInt64 { UInt64(finalDigest.suffix(16), radix: 16) ?? 0 }

    /// Whether the sender has committed etcd entries, or a restored database, that the image lacks.
    package func lacksEntries(of request: MigrationRequest) -> Bool {
        let restored = request.outline.restoredRevision
        return knownSource.lacksEntries(of: request.outline)
            || (restored != 0 && restored != outline.restoredRevision)
    }

    private static let firstLine = "martlet takeover 1"

    /// Creates the initial state, without votes or an image.
    package init(_ outline: EtcdLogOutline) {
        self.outline = outline
    }

    /// Parses the file's text; nil if it is malformed.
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
            self.ballot = ballot
            self.vote = MemberID(vote)
        case ("pages", 3):
            guard let ballot = UInt64(values[0]), let byteCount = UInt64(values[1]),
                MigrationImage.isDigest(values[2])
            else { return false }
            image = MigrationImage(digest: values[2], byteCount: byteCount)
            imageBallot = ballot
        case ("voters", 1...):
            imageVoters = values.compactMap { UInt64($0, radix: 16) }.map(MemberID.init)
            return imageVoters.count == values.count
        case ("founded", 1) where MigrationImage.isDigest(values[0]): finalDigest = values[0]
        default: return false
        }
        return true
    }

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
