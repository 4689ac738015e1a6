// DeprecatedNames.swift: the former names of renamed public declarations.
// Belongs here: deprecated aliases that keep programs written for a release compiling. Never here: behavior.

extension RaftNode {
    /// The former name of `keepAliveMessages`.
    @available(*, deprecated, renamed: "keepAliveMessages")
    public var signsOfLife: [Message] { keepAliveMessages }

    /// The former name of `isResponsive(_:)`.
    @available(*, deprecated, renamed: "isResponsive(_:)")
    public func hears(_ member: MemberID) -> Bool { isResponsive(member) }
}

extension Effects {
    /// The former name of `unresponsive`.
    @available(*, deprecated, renamed: "unresponsive")
    public var silent: [MemberID] {
        get { unresponsive }
        set { unresponsive = newValue }
    }
}
