// QuotaRule+Limits.swift: what a quota rule covers, and which writes it allows.
// Belongs here: pure decisions, which the leader and `martlet undo` share. Never here: counting (Member/Quota).
// Source: Documentation/operate/Quotas.md.

/// What a rule limits.
package enum QuotaResource: String, CaseIterable, Sendable {
    case bytes, keys
    case currentBytes = "current_bytes"
}

/// What some puts would add to one account.
package struct QuotaDemand {
    /// Kubernetes adds a few hundred bytes to an object when it marks it for deletion.
    private static let growthBytesMax = 1024

    package private(set) var bytes: Int64 = 0
    package private(set) var newKeys: Int64 = 0
    /// The growth of the current values; one that shrinks earns no credit.
    package private(set) var currentBytes: Int64 = 0
    /// Whether every put updates an existing key and adds little to its size.
    package private(set) var mayUseHeadroom = true

    package init() {}

    /// - Parameter former: the size of the key's current value; nil if the put creates the key.
    package mutating func addPut(key: Int, value: Int, former: Int?) {
        bytes += QuotaRule.bytes(ofKey: key, value: value)
        if former == nil { newKeys += 1 }
        currentBytes +=
            former.map { Int64(max(0, value - $0)) } ?? QuotaRule.bytes(ofKey: key, value: value)
        if former.map({ value > $0 + Self.growthBytesMax }) ?? true { mayUseHeadroom = false }
    }

    package func amount(of resource: QuotaResource) -> Int64 {
        switch resource {
        case .bytes: bytes
        case .keys: newKeys
        case .currentBytes: currentBytes
        }
    }
}

extension QuotaRule {
    package static let countMax = 256
    private static let prefixBytesMax = 512
    /// The longest name of a child, with its slash; keys with a longer one count as if they had none.
    private static let childBytesMax = 256
    /// Far above any store, and low enough that sums cannot overflow.
    package static let limitMax: Int64 = 1 << 50
    private static let slash = UInt8(ascii: "/")

    /// The size of one version of a key, or of its deletion: uncompressed, and with 64 bytes for its metadata.
    ///
    /// The key counts three times, because the key index and the index of leases store it too.
    package static func bytes(ofKey key: Int, value: Int) -> Int64 { Int64(3 * key + value + 64) }

    /// Why the rule is malformed; nil if it is valid.
    package var fault: String? {
        guard (1...Self.prefixBytesMax).contains(prefix.count) else {
            return "the prefix must have 1 to \(Self.prefixBytesMax) bytes"
        }
        guard !isPerChild || prefix.array.last == Self.slash else {
            return "the prefix of a rule for each child must end with \"/\""
        }
        let limits = [bytesMax, keysMax, currentBytesMax]
        guard limits.allSatisfy((0...Self.limitMax).contains) else {
            return "a limit must be between 1 and \(Self.limitMax)"
        }
        return limits.max() == 0 ? "a rule needs a limit on bytes or on keys" : nil
    }

    /// Why the rule cannot be set; a stored rule stays valid even if no key fits it.
    package var refusal: String? {
        let minimum = Self.bytes(ofKey: prefix.count, value: 0)
        return fault
            ?? [bytesMax, currentBytesMax].first(where: (1..<minimum).contains).map {
                "no key fits a size of \($0), because the smallest one counts as \(minimum) bytes: "
                    + "add a unit, such as Mi or %"
            }
    }

    /// Whether the rule has a kind of limit that 0.10.0 does not know.
    package var isExtended: Bool { currentBytesMax > 0 || isSoft }

    /// Whether soft limits apply; the other half of the quota is for headroom, and for the other prefixes.
    package static func isStoreFilling(bytesInUse: Int64, quota: Int64?) -> Bool {
        quota.map { bytesInUse > $0 / 2 } ?? false
    }

    /// The rule with only the limits that apply now.
    package func inForce(isStoreFilling: Bool) -> QuotaRule {
        var rule = self
        if isSoft, !isStoreFilling { rule.bytesMax = 0 }
        return rule
    }

    /// Whether setting one of the two rules replaces the other.
    package func hasScope(of other: QuotaRule) -> Bool {
        prefix == other.prefix && isPerChild == other.isPerChild
    }

    package func covers(_ key: UnsafeRawBufferPointer) -> Bool {
        key.count >= prefix.count
            && prefix.withUnsafeBytes {
                Bytes.order($0, UnsafeRawBufferPointer(rebasing: key[..<$0.count])) == 0
            }
    }

    /// The length of the prefix of the account to which a covered key belongs.
    ///
    /// A child ends at the next slash. Keys without one share the account of the rule's own prefix.
    package func accountLength(of key: UnsafeRawBufferPointer) -> Int {
        guard isPerChild else { return prefix.count }
        let end = min(key.count, prefix.count + Self.childBytesMax)
        return key[prefix.count..<end].firstIndex(of: Self.slash).map { $0 + 1 } ?? prefix.count
    }

    /// The usage and limit of a resource; nil if the rule does not limit it.
    package func usage(of resource: QuotaResource, in account: QuotaAccount)
        -> (used: Int64, limit: Int64)?
    {
        let (used, limit) =
            switch resource {
            case .bytes: (account.bytes, bytesMax)
            case .keys: (account.keys, keysMax)
            case .currentBytes: (account.currentBytes, currentBytesMax)
            }
        return limit > 0 ? (used, limit) : nil
    }

    /// The share that an account uses of the limit that it is closest to.
    package func share(of account: QuotaAccount) -> Double {
        QuotaResource.allCases.compactMap { usage(of: $0, in: account) }
            .map { Double($0.used) / Double($0.limit) }.max() ?? 0
    }

    /// The baseline that an account gets at its next write, for one of the limits on bytes.
    package func baseline(of resource: QuotaResource, in account: QuotaAccount) -> Int64 {
        guard let (used, limit) = usage(of: resource, in: account) else { return 0 }
        guard used > limit else { return limit }
        let former = resource == .bytes ? account.baseline : account.currentBaseline
        return former == 0 ? used : min(former, used)
    }

    /// The usage at which updates are refused too.
    ///
    /// The headroom begins at the baseline, so that a prefix that was above the limit when the rule was set has it too.
    package func headroomEnd(of resource: QuotaResource, in account: QuotaAccount) -> Int64 {
        guard let limit = usage(of: resource, in: account)?.limit else { return .max }
        return resource == .keys
            ? limit : max(limit, baseline(of: resource, in: account)) + limit / 4
    }

    /// The limit that forbids some puts; nil if they are allowed.
    ///
    /// - Parameter isOneRequest: one request may cross the end of the headroom, or a value larger than the headroom
    ///   could never be updated.
    package func exceededLimit(
        by demand: QuotaDemand, in account: QuotaAccount, isOneRequest: Bool = true
    ) -> QuotaResource? {
        func exceeds(_ resource: QuotaResource, ignoring ignored: Int64 = 0) -> Bool {
            guard let (counted, limit) = usage(of: resource, in: account) else { return false }
            let used = counted - ignored
            let added = demand.amount(of: resource)
            guard added > 0, used + added > limit else { return false }
            let end = headroomEnd(of: resource, in: account)
            return !demand.mayUseHeadroom || (isOneRequest ? used >= end : used + added > end)
        }
        if exceeds(.keys) { return .keys }
        if exceeds(.currentBytes) { return .currentBytes }
        return exceeds(.bytes, ignoring: account.compactedBytes) ? .bytes : nil
    }
}

extension QuotaUsage {
    /// The rule with only the limits that applied when the usage was read.
    package var ruleInForce: QuotaRule { rule.inForce(isStoreFilling: isStoreFilling) }
}
