// CAFolder.swift: the files with which a member manages its cluster's CA.
// Belongs here: their names and contents. Never here: when they change (CAKeeper.swift), signing (ManagedCA.swift).
//
//   ca.pem      the CAs that the member trusts          member.pem  member.key   for clients and peers
//   ca.key      the keys of the cluster's CAs           admin.pem   admin.key    for commands on this host
//   ca.record   the last `CARecord`, without tokens     members     the last members' peer and client URLs
//   next.key    the keys that are about to replace member.key and admin.key, after a line with their round
//   endorsed    the `SignedEndorsements` of member.key, which member.pem repeats
//   guests.pem  other CAs, whose certificates only the client ports accept
//
// Invariant: ca.key is the only file that has a CA's key. Each file is replaced atomically, and the record last.

package import Calls
package import Etcd
package import Member
package import Offline
package import Settings
internal import Storage
package import Transport

package struct CAFolder: Sendable {
    package enum Holder: String, CaseIterable, Sendable {
        case member, admin
    }

    package let path: String
    private let disk = PosixDisk()

    private static let bytesMax = 1 << 20

    package init(_ path: String) { self.path = path }

    /// Nil unless the member manages a CA.
    package init?(of configuration: Configuration) {
        guard !configuration.caDirectory.isEmpty else { return nil }
        self.init(configuration.caDirectory)
    }

    package var caFile: String { "\(path)/ca.pem" }

    var guestCAFile: String { "\(path)/guests.pem" }

    package func certificateFile(of holder: Holder) -> String { "\(path)/\(holder.rawValue).pem" }

    package func keyFile(of holder: Holder) -> String { "\(path)/\(holder.rawValue).key" }

    // MARK: the record

    /// Empty if the file is missing or corrupt; the cluster's record then replaces it.
    package func record() throws(CommandError) -> CARecord {
        CARecord(valid: try bytes("ca.record")) ?? .empty
    }

    /// Trusts the record's CAs, drops those that a rotation has retired, and keeps a copy of the record.
    ///
    /// CAs that the operator has added to ca.pem stay.
    package func follow(_ new: CARecord) throws(CommandError) {
        let pins = new.authorities.map(\.pin)
        let retired = try record().authorities.map(\.pin).filter { !pins.contains($0) }
        let others = readableCertificates(in: caFile).filter { !(pins + retired).contains($0.pin) }
        try write("ca.pem", (new.authorities.map(\.pem) + others.map(\.pem)).joined())
        try write("guests.pem", new.guestCAs)
        if !retired.isEmpty { try store(try caKeys().filter { pins.contains($0.publicKey.pin) }) }
        try write("ca.record", new.withoutTokens.encoded())
    }

    /// Stores a record in which this host is the only one, so that no former host can fetch a key or join.
    package func found(_ inherited: CARecord, as name: String, sharing hosts: [String])
        throws(CommandError)
    {
        var record = inherited
        var own = CARecord.Host.empty
        own.name = name
        own.pin = try key(of: .member).publicKey.pin
        own.administrators = try administrators()
        own.keyRound = inherited.keyRound
        // Timeline 0 says that this member has not served yet.
        if record.timeline != 0 { record.doubtListing() }
        record.timeline = 0
        record.sharedHosts = Set(record.sharedHosts + hosts).sorted()
        record.remove { !$0.has(key: own.pin) }
        record.hosts = [own]
        try follow(record)
    }

    // MARK: keys

    package func caKeys() throws(CommandError) -> [PrivateKey] {
        PrivateKey.all(pem: String(decoding: try bytes("ca.key"), as: UTF8.self))
    }

    /// Adds those of the keys that have one of the pins.
    package func add(keys pem: String, among pins: [String]) throws(CommandError) {
        let known = try caKeys()
        let missing = pins.filter { pin in !known.contains { $0.publicKey.pin == pin } }
        let added = PrivateKey.all(pem: pem).filter { missing.contains($0.publicKey.pin) }
        if !added.isEmpty { try store(known + added) }
    }

    private func store(_ keys: [PrivateKey]) throws(CommandError) {
        try write("ca.key", keys.map(\.pem).joined())
    }

    /// Reads a key, or creates it if there is no file.
    package func key(of holder: Holder) throws(CommandError) -> PrivateKey {
        let file = keyFile(of: holder)
        guard try !refusingOnError({ try disk.exists(file) }) else {
            return try refusingOnError { try PrivateKey(in: file) }
        }
        let key = try refusingOnError { try PrivateKey() }
        try write("\(holder.rawValue).key", key.pem)
        return key
    }

    /// The pins of the administrator's key, which is created if it is missing, and of the one that will replace it.
    package func administrators() throws(CommandError) -> [String] {
        try ([key(of: .admin)] + nextKeys().keys.dropFirst()).map(\.publicKey.pin)
    }

    private func nextKeys() throws(CommandError) -> (keys: [PrivateKey], round: UInt64) {
        let text = String(decoding: try bytes("next.key"), as: UTF8.self)
        return (PrivateKey.all(pem: text), UInt64(text.prefix { $0 != "\n" }) ?? 0)
    }

    /// Deletes the keys of a host that was removed, so that it can join with new ones.
    package func discardKeys() throws(CommandError) {
        for name in ["next.key", "admin.key", "member.key"] { try remove(name) }
    }

    /// The endorsements of the member's present key; none if it did not join with that key.
    package func endorsements() throws(CommandError) -> SignedEndorsements {
        let stored = SignedEndorsements(
            text: String(decoding: try bytes("endorsed"), as: UTF8.self))
        let pin = try key(of: .member).publicKey.pin
        return stored.verified.last?.subject == pin ? stored : SignedEndorsements(text: "")
    }

    package func store(_ endorsements: SignedEndorsements) throws(CommandError) {
        try write("endorsed", endorsements.text)
    }

    /// The policy by which a member with this folder admits keys.
    package func policy(of record: CARecord, hasUsers: Bool) -> KeyPolicy {
        // The keeper reports a key that cannot be read, and a lock-out must not wait for its repair.
        let own =
            if case .success(let pins) = Result(catching: administrators) { pins } else {
                [String]()
            }
        var policy = record.policy(hasUsers: hasUsers, own: own)
        let managed = Certificate.all(pem: record.authorities.map(\.pem).joined())
        policy.authorities = Set(managed.map(\.keyDigest))
        policy.guests = Set(Certificate.all(pem: record.guestCAs).map(\.keyDigest))
        return policy
    }

    /// Whether the administrator's key is newer than its certificate, as it is for a moment during a rotation.
    package var isReplacingAdministrator: Bool {
        guard case .success(let key) = Result(catching: { try PrivateKey(in: keyFile(of: .admin)) })
        else { return false }
        return readableCertificates(in: certificateFile(of: .admin)).first?.belongs(to: key)
            == false
    }

    /// Takes this host's next step in replacing its keys, which `renew` must follow.
    ///
    /// - Returns: the pins of its keys; nil if the record knows this host by another key.
    package func replaceKeys(following record: CARecord) throws(CommandError)
        -> (current: String, next: NextKey?)?
    {
        let current = try key(of: .member).publicKey.pin
        let (keys, round) = try nextKeys()
        let stored = keys.first
        let next = stored.map { NextKey(pin: $0.publicKey.pin, round: round) }
        switch record.step(withKey: current, next: next) {
        case .none: return (current, next)
        case .stranger: return nil
        case .create:
            let key = try refusingOnError { try PrivateKey() }
            let administrator = try refusingOnError { try PrivateKey() }
            try write("next.key", "\(record.keyRound)\n\(key.pem)\(administrator.pem)")
            return (current, NextKey(pin: key.publicKey.pin, round: record.keyRound))
        case .adopt:
            guard let stored else { return nil }
            // The administrator's key is first, because only next.key shows that the step is unfinished.
            let administrator = try refusingOnError { try keys.dropFirst().first ?? PrivateKey() }
            try write("admin.key", administrator.pem)
            try write("member.key", stored.pem)
            try refusingOnError { try disk.remove("\(path)/next.key") }
            return (stored.publicKey.pin, nil)
        }
    }

    // MARK: members

    /// Empty if the file cannot be read.
    package var members: [(peer: EndpointURL, client: EndpointURL)] {
        guard case .success(let bytes) = Result(catching: { try bytes("members") }) else {
            return []
        }
        return String(decoding: bytes, as: UTF8.self).split(separator: "\n").compactMap { line in
            let urls = line.split(separator: " ").compactMap { EndpointURL(valid: String($0)) }
            return urls.count == 2 ? (urls[0], urls[1]) : nil
        }
    }

    package func store(_ members: [WireMember]) throws(CommandError) {
        let started = members.filter { !$0.peerURLs.isEmpty && !$0.clientURLs.isEmpty }
        try write("members", started.map { "\($0.peerURLs[0]) \($0.clientURLs[0])\n" }.joined())
    }

    // MARK: files

    package func bytes(_ name: String) throws(CommandError) -> [UInt8] {
        guard try refusingOnError({ try disk.exists("\(path)/\(name)") }) else { return [] }
        return try InputFile.contents(of: "\(path)/\(name)", bytesMax: Self.bytesMax)
    }

    package func write(_ name: String, _ text: String) throws(CommandError) {
        try write(name, Array(text.utf8))
    }

    func remove(_ name: String) throws(CommandError) {
        try refusingOnError {
            if try disk.exists("\(path)/\(name)") { try disk.remove("\(path)/\(name)") }
        }
    }

    /// Leaves a file alone that has this content already.
    package func write(_ name: String, _ content: [UInt8]) throws(CommandError) {
        guard try bytes(name) != content else { return }
        try refusingOnError {
            try DataDirectory.make(path, disk)
            try disk.replace("\(path)/\(name)", with: content)
        }
    }
}
