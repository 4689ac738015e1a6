// QuotaRule+Limits.swift: what a quota rule covers, and which writes it allows.
// Belongs here: pure decisions, which the leader and `martlet undo` share. Never here: counting (Member/Quota).
// Source: Documentation/operate/Quotas.md.

/// What a rule limits.
package enum QuotaResource: String, CaseIterable, Sendable {
    case bytes, keys
}

/// What some puts would add to one account.
package struct QuotaDemand {
    /// Kubernetes adds a few hundred bytes to an object when it marks it for deletion.
    private static let growthBytesMax = 1024

    package private(set) var bytes: Int64 = 0
    package private(set) var newKeys: Int64 = 0
    /// Whether every put updates an existing key and adds little to its size.
    package private(set) var mayUseHeadroom = true

    package init() {}

    /// - Parameter former: the size of the key's current value; nil if the put creates the key.
    package mutating func addPut(key: Int, value: Int, former: Int?) {
        bytes += QuotaRule.bytes(ofKey: key, value: value)
        if former == nil { newKeys += 1 }
        if former.map({ value > $0 + Self.growthBytesMax }) ?? true { mayUseHeadroom = false }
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

    /// Why the rule cannot be set; nil if it is valid.
    package var fault: String? {
        guard (1...Self.prefixBytesMax).contains(prefix.count) else {
            return "the prefix must have 1 to \(Self.prefixBytesMax) bytes"
        }
        guard !isPerChild || prefix.array.last == Self.slash else {
            return "the prefix of a rule for each child must end with \"/\""
        }
        guard [bytesMax, keysMax].allSatisfy((0...Self.limitMax).contains) else {
            return "a limit must be between 1 and \(Self.limitMax)"
        }
        return bytesMax == 0 && keysMax == 0 ? "a rule needs a limit on bytes or on keys" : nil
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
        let (used, limit) = resource == .bytes ? (account.bytes, bytesMax) : (account.keys, keysMax)
        return limit > 0 ? (used, limit) : nil
    }

    /// The share that an account uses of the limit that it is closest to.
    package func share(of account: QuotaAccount) -> Double {
        QuotaResource.allCases.compactMap { usage(of: $0, in: account) }
            .map { Double($0.used) / Double($0.limit) }.max() ?? 0
    }

    /// The baseline that an account gets at its next write.
    package func baseline(of account: QuotaAccount) -> Int64 {
        guard bytesMax > 0, account.bytes > bytesMax else { return bytesMax }
        return account.baseline == 0 ? account.bytes : min(account.baseline, account.bytes)
    }

    /// The usage at which updates are refused too.
    ///
    /// The headroom begins at the baseline, so that a prefix that was above the limit when the rule was set has it too.
    package func headroomEnd(of account: QuotaAccount) -> Int64 {
        max(bytesMax, baseline(of: account)) + bytesMax / 4
    }

    /// The limit that forbids one request's puts; nil if they are allowed.
    ///
    /// The last update may cross the end of the headroom, or a value larger than the headroom could never be updated.
    package func exceededLimit(by demand: QuotaDemand, in account: QuotaAccount) -> QuotaResource? {
        if keysMax > 0, demand.newKeys > 0, account.keys + demand.newKeys > keysMax { return .keys }
        guard bytesMax > 0, account.bytes + demand.bytes > bytesMax else { return nil }
        return demand.mayUseHeadroom && account.bytes < headroomEnd(of: account) ? nil : .bytes
    }
}
