// QuotaSize.swift: a size in a flag of `martlet quota set`.
// Belongs here: percentages. Never here: other flags (QuotaCommands.swift).

internal import Etcd
internal import Offline
internal import Settings

/// A number of bytes, or a percentage of the store's quota.
struct QuotaSize {
    private let flag: String
    private let amount: Double
    private let isPercentage: Bool

    /// Returns nil if the flag is not given.
    init?(_ flag: String, in flags: CommandFlags) throws(CommandError) {
        guard flags.isGiven(flag) else { return nil }
        self.flag = flag
        let text = flags.text(flag)
        isPercentage = text.hasSuffix("%")
        // A size is decimal even with a leading zero, unlike a number in a server's flag.
        let size = ByteSize.parse(text.last?.isNumber == true ? text + "b" : text)
        amount =
            (isPercentage ? Double(text.dropLast().filter { $0 != " " }) : size.map(Double.init))
            ?? 0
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
