// QuotaSize.swift: a size in a flag of `martlet quota set`.
// Belongs here: its units. Never here: other flags (QuotaCommands.swift).

internal import Etcd
internal import Offline

/// A number of bytes, or a percentage of the store's quota.
struct QuotaSize {
    private static let units: [String: Double] = [
        "": 1, "b": 1, "k": 1e3, "m": 1e6, "g": 1e9, "t": 1e12,
        "ki": 0x1p10, "mi": 0x1p20, "gi": 0x1p30, "ti": 0x1p40,
    ]

    private let flag: String
    private let amount: Double
    private let isPercentage: Bool

    /// Returns nil if the flag is not given.
    init?(_ flag: String, in flags: CommandFlags) throws(CommandError) {
        guard flags.isGiven(flag) else { return nil }
        self.flag = flag
        let text = flags.text(flag)
        let digits = text.prefix { $0.isASCII && $0.isNumber || $0 == "." }
        var unit = text.dropFirst(digits.count).drop { $0 == " " }.lowercased()
        if unit.count > 1, unit.hasSuffix("b") { unit.removeLast() }
        isPercentage = unit == "%"
        amount = (Double(digits) ?? 0) * (isPercentage ? 1 : Self.units[unit] ?? 0)
        guard
            isPercentage
                ? amount > 0 && amount <= 100 : (1...Double(QuotaRule.limitMax)).contains(amount)
        else {
            throw .usage(
                "--\(flag): \"\(RowText.line(text))\" is not valid: expected a size such as 500MB or 512Mi, or a "
                    + "percentage up to 100%")
        }
    }

    func bytes(ofStore quota: Int64) throws(CommandError) -> Int64 {
        guard isPercentage else { return Int64(amount) }
        guard quota > 0 else { throw .refused("--\(flag): the store has no quota, so give a size") }
        return Int64(min(max(1, Double(quota) * amount / 100), Double(QuotaRule.limitMax)))
    }
}
