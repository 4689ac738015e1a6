// Sites.swift: the sites of members and clients, and the links between sites.
// Belongs here: their syntax and consistency, and what they mean for a pair of members. Never here: delaying messages
// (NetworkModel.swift, Processes/relay.py).
//
//   sites east/east/west                   the site of each member
//   link east west latency 35ms            also loss and trace; for both directions
//   clients east/west                      a writer and a reader in each of these sites
//   leader east                            the site of the first leader

/// Where the members and clients of a series are; the default has no sites.
package struct Sites: Sendable, Equatable {
    /// The settings that replace the general ones between two sites.
    struct Link: Equatable {
        let ends: Set<String>
        var latency: SpanRange?
        var conditions = Conditions()
        /// The names of the conditions that are set for this link, even if to `off`.
        var replaced: Set<Substring> = []
    }

    /// The site of each member.
    package var members: [String] = []
    /// The site of each writer; empty to distribute the clients over the members.
    var clients: [String] = []
    var leader: String?
    var links: [Link] = []

    /// Parses `east/east/west`.
    static func names(_ word: Substring) throws(LabError) -> [String] {
        let names = word.split(separator: "/", omittingEmptySubsequences: false)
        for name in names
        where name.first?.isLetter != true
            || !name.allSatisfy({ $0.isLetter || $0.isNumber || $0 == "-" })
        {
            throw LabError(
                "\"\(name)\" is not a site's name: use a letter, then letters, digits and hyphens")
        }
        return names.map(String.init)
    }

    /// Applies the words after `link`.
    mutating func setLink(_ words: [Substring]) throws(LabError) {
        let names: [Substring] = ["latency", "loss", "trace"]
        guard words.count > 3, words[0] != words[1], names.contains(words[2]) else {
            throw LabError(
                "\"link\" takes two sites, then latency, loss or trace: link east west latency 35ms"
            )
        }
        let ends = Set(words.prefix(2).map(String.init))
        let index = links.firstIndex { $0.ends == ends } ?? links.count
        if index == links.count { links.append(Link(ends: ends)) }
        let end = words.dropFirst(4).firstIndex(where: names.contains) ?? words.count
        if end < words.count { try setLink(Array(words[..<2] + words[end...])) }
        let value = Array(words[3..<end])
        guard words[2] != "latency" else { return links[index].latency = try SpanRange(value) }
        try links[index].conditions.set(words[2], value)
        links[index].replaced.insert(words[2])
    }

    /// The link between two members; nil if they are in the same site, or in none.
    func link(_ one: Int, _ other: Int) -> Link? {
        guard max(one, other) < members.count else { return nil }
        guard members[one] != members[other] else { return nil }
        return links.first { $0.ends.contains(members[one]) && $0.ends.contains(members[other]) }
    }
}

extension Settings {
    /// The one-way latency between two members.
    package func latency(from: Int, to: Int) -> SpanRange {
        sites.link(from, to)?.latency ?? latency
    }

    /// The conditions between two members.
    func conditions(from: Int, to: Int) -> Conditions {
        var result = conditions
        guard let link = sites.link(from, to) else { return result }
        if link.replaced.contains("loss") { result.loss = link.conditions.loss }
        if link.replaced.contains("trace") { result.trace = link.conditions.trace }
        return result
    }

    /// Whether any link delays or loses messages, beyond its base latency.
    package var affectsNetwork: Bool {
        conditions.affectsNetwork || sites.links.contains { $0.conditions.affectsNetwork }
    }

    /// The latency of the slowest link between sites, with its trace's median, in microseconds; 0 without sites.
    package var siteLatencyMax: Int {
        sites.links.map { link in
            (link.latency ?? latency).maximum.microseconds + (link.conditions.trace?.median ?? 0)
        }.max() ?? 0
    }

    /// The member that leads when a trial begins; nil for any.
    package var firstLeader: Int? {
        guard sites.leader != nil || !sites.members.isEmpty && Set(priorities).count > 1 else {
            return nil
        }
        let candidates = sites.members.indices.filter {
            sites.leader == nil || sites.members[$0] == sites.leader
        }
        return candidates.max { !priorities.isEmpty && priorities[$0] < priorities[$1] }
    }

    /// The member that the writer and the reader with this number connect to before the fault.
    package func home(ofClient number: Int) -> Int {
        guard !sites.clients.isEmpty else { return number % members }
        return sites.members.firstIndex(of: sites.clients[number]) ?? 0
    }

    /// The site of each writer; empty without sites.
    package var writerSites: [String] {
        sites.members.isEmpty ? [] : (0..<clients).map { sites.members[home(ofClient: $0)] }
    }

    /// The members that the fault targets, given the leader and the followers at its start.
    package func victims(leader: Int, others: [Int]) -> [Int] {
        switch fault.kind {
        case .none, .links, .hub, .restarts, .replace: return []
        default: break
        }
        if let site = fault.site {
            return sites.members.indices.filter { sites.members[$0] == site }
        }
        return switch fault.target {
        case .leader: [leader]
        case .follower: Array(others.prefix(1))
        case .both: [leader] + others.prefix(1)
        }
    }

    /// Whether partitioning `victim` separates it from `other`; the links within a partitioned site keep working.
    package func separates(_ victim: Int, from other: Int) -> Bool {
        fault.site == nil ? victim != other : sites.members[victim] != sites.members[other]
    }

    /// Throws if the sites are inconsistent with each other or with the other settings.
    func checkSites() throws(LabError) {
        let named = sites.clients + [sites.leader, fault.site].compactMap { $0 }
        if let empty = named.first(where: { !sites.members.contains($0) }) {
            throw LabError(
                "\"sites\" places no member in \"\(empty)\"; clients, the leader and faults need one there"
            )
        }
        guard !sites.members.isEmpty else { return }
        guard sites.members.count == members else {
            throw LabError("\"sites\" places \(sites.members.count) members, not \(members)")
        }
        if let firstLeader, let highest = priorities.max(), priorities[firstLeader] < highest {
            throw LabError(
                "\"leader\" must name a site that has a member with the highest priority")
        }
        guard fault.kind != .replace else {
            throw LabError("\"replace\" does not support sites, because the new member has none")
        }
        for (one, first) in sites.members.enumerated() {
            for (other, second) in sites.members.enumerated()
            where first != second && sites.link(one, other) == nil {
                throw LabError("a link is missing, such as: link \(first) \(second) latency 20ms")
            }
        }
    }
}
