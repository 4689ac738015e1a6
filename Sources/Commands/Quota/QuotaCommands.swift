// QuotaCommands.swift: `martlet quota set`, `list` and `remove`.
// Belongs here: flags and messages. Never here: the table (QuotaListing.swift), what a rule allows (Etcd).

internal import Etcd
internal import Formatting
internal import Glibc
internal import Host
internal import Offline

enum QuotaCommands {
    private static let eachChild = CommandFlag(
        "each-child", default: "false",
        help: "The rule limits each child of PREFIX separately; a child ends at the next \"/\".")
    private static let connecting =
        "Flags default to etcdctl's environment variables, such as ETCDCTL_ENDPOINTS."

    static let all = [
        Command(
            words: ["quota", "set"],
            spec: CommandSpec(
                usage: "quota set PREFIX", purpose: "limit the bytes or keys under a prefix",
                summary: """
                    Limits the keys under PREFIX, on a running cluster. A write that would exceed a limit fails with
                    "database space exceeded", and other prefixes are not affected. Setting a rule again replaces all
                    of its limits. A size is written as 500MB, 512Mi, or 25% of the store's present quota.
                    \(connecting)
                    """,
                fileCount: 1,
                flags: [
                    CommandFlag(
                        "current-bytes", default: "", help: "Maximum size of the current values."),
                    CommandFlag(
                        "bytes", default: "",
                        help:
                            "Maximum size of the current values and the history that is not compacted."
                    ),
                    CommandFlag(
                        "soft-bytes", default: "",
                        help:
                            "Like --bytes, but applies only while the store uses more than half of its quota."
                    ),
                    CommandFlag("keys", default: "", help: "Maximum number of keys."), eachChild,
                ] + EndpointFlags.all),
            run: set),
        Command(
            words: ["quota", "list"],
            spec: CommandSpec(
                usage: "quota list", purpose: "show the quota rules and their usage",
                summary:
                    "Shows each quota rule, and the usage of the prefixes that it limits.\n\(connecting)",
                fileCount: 0,
                flags: [
                    CommandFlag(
                        "lines", default: "10",
                        help: "Number of children to show for each rule, the fullest first."),
                    OutputFormat.flag,
                ] + EndpointFlags.all),
            run: list),
        Command(
            words: ["quota", "remove"],
            spec: CommandSpec(
                usage: "quota remove PREFIX", purpose: "remove a quota rule",
                summary: "Removes the quota rule of PREFIX. No key is changed.\n\(connecting)",
                fileCount: 1, flags: [eachChild] + EndpointFlags.all),
            run: remove),
    ]

    /// `set` waits about three seconds for the count, to show the usage.
    private static let pollsMax = 30
    private static let pauseMicroseconds: UInt32 = 100_000
    private static let childrenShown: Int64 = 5

    private static func set(_ flags: CommandFlags) throws(CommandError) {
        var rule = try scope(flags)
        rule.isSoft = flags.isGiven("soft-bytes")
        guard !rule.isSoft || !flags.isGiven("bytes") else {
            throw .usage("give either --bytes or --soft-bytes")
        }
        let size = try QuotaSize(rule.isSoft ? "soft-bytes" : "bytes", in: flags)
        let currentSize = try QuotaSize("current-bytes", in: flags)
        guard size != nil || currentSize != nil || flags.isGiven("keys") else {
            throw .usage("give a limit: --current-bytes, --bytes, --soft-bytes or --keys")
        }
        if flags.isGiven("keys") {
            rule.keysMax = try flags.integer("keys", in: 1...QuotaRule.limitMax)
        }
        let client = try QuotaClient(flags)
        if size != nil || currentSize != nil {
            let quota = try client.call(.empty).storeQuotaBytes
            rule.bytesMax = try size?.bytes(ofStore: quota) ?? 0
            rule.currentBytesMax = try currentSize?.bytes(ofStore: quota) ?? 0
        }
        if let refusal = rule.refusal { throw .usage(refusal) }
        var request = QuotaRequest.with {
            $0.action = rule.isExtended ? .setExtended : .set
            $0.rule = rule
            $0.accountsMax = childrenShown
        }
        var response = try client.call(request)
        guard response.refusal.isEmpty else { throw .refused(RowText.line(response.refusal)) }
        warnIfIneffective(rule, response)
        func usage() -> [QuotaUsage] { response.usage.filter { $0.rule.hasScope(of: rule) } }
        request.action = .list
        for _ in 0..<pollsMax where usage().contains(where: \.isCounting) {
            usleep(pauseMicroseconds)
            response = try client.call(request)
        }
        Console.printLine(QuotaListing(usage()).lines().joined(separator: "\n"))
        usage().forEach(warnIfExceeded)
    }

    private static func warnIfIneffective(_ rule: QuotaRule, _ response: QuotaResponse) {
        let quota = response.storeQuotaBytes
        if quota > 0, (rule.bytesMax > 0 ? rule.bytesMax : rule.currentBytesMax) >= quota {
            Console.warn(
                "martlet: this limit does not protect the store, whose quota is \(Units.size(quota))"
            )
        }
        if quota == 0, rule.isSoft {
            Console.warn("martlet: --soft-bytes has no effect, because the store has no quota")
        }
        guard response.matchesNothing else { return }
        let prefix = rule.prefix.readableText
        Console.warn(
            "martlet: the rule limits nothing yet, because no key begins with \"\(prefix)\""
                + (prefix.contains { $0 == "*" } ? "; a \"*\" in a prefix is not a wildcard" : ""))
    }

    private static func warnIfExceeded(_ usage: QuotaUsage) {
        if usage.isCounting {
            Console.warn("martlet: it is not yet known whether the rule is already exceeded")
        }
        for account in usage.accounts where usage.ruleInForce.share(of: account) >= 1 {
            Console.warn(
                "martlet: \(account.prefix.readableText) is already at or above a limit of this rule, "
                    + "so its new keys are refused")
        }
    }

    private static func list(_ flags: CommandFlags) throws(CommandError) {
        let format = try OutputFormat(flags)
        let lines = try flags.integer("lines", in: 1...1000)
        let usage = try QuotaClient(flags).call(.with { $0.accountsMax = lines }).usage
        guard !format.isJSON else {
            return try format.finish([("rules", QuotaListing(usage).json)])
        }
        Console.printLine(
            usage.isEmpty
                ? "There are no quota rules." : QuotaListing(usage).lines().joined(separator: "\n"))
    }

    private static func remove(_ flags: CommandFlags) throws(CommandError) {
        let scope = try scope(flags)
        let client = try QuotaClient(flags)
        // Look first, because the removal may be sent twice and so cannot tell whether the rule existed.
        let rules = try client.call(.empty).usage.map(\.rule)
        guard rules.contains(where: scope.hasScope) else {
            let other = scope.isPerChild ? "omit --each-child" : "add --each-child"
            throw .refused(
                "there is no rule \(scope.scopeText): "
                    + (rules.contains { $0.prefix == scope.prefix }
                        ? other : "see \"martlet quota list\""))
        }
        _ = try client.call(
            .with {
                $0.action = .remove
                $0.rule = scope
            })
        Console.printLine("Removed the rule \(scope.scopeText)")
    }

    /// Reads the prefix; "PREFIX/*", as the commands print such a rule, implies --each-child.
    private static func scope(_ flags: CommandFlags) throws(CommandError) -> QuotaRule {
        let text = flags.files[0]
        let isPerChild = try flags.boolean(eachChild.name)
        let hasStar = text.hasSuffix("/*")
        return .with {
            $0.prefix = Bytes(hasStar ? String(text.dropLast()) : text)
            $0.isPerChild = isPerChild || hasStar
        }
    }
}
