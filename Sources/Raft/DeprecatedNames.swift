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

extension Configuration {
    /// The former name of `detectionTicks`.
    @available(*, deprecated, renamed: "detectionTicks")
    public var suspicionTicks: Int? {
        get { detectionTicks }
        set { detectionTicks = newValue }
    }
}

extension Timeouts {
    /// The former name of `detection`.
    @available(*, deprecated, renamed: "detection")
    public var suspicion: Int? {
        get { detection }
        set { detection = newValue }
    }

    /// The former name of `init(detection:election:jitter:heartbeat:)`.
    @available(*, deprecated, renamed: "init(detection:election:jitter:heartbeat:)")
    public init(suspicion: Int?, election: Int, jitter: Int, heartbeat: Int) {
        self.init(detection: suspicion, election: election, jitter: jitter, heartbeat: heartbeat)
    }
}

extension FastFailoverDetector {
    /// The former name of `init(_:detectionTicks:memoryTicks:)`.
    @available(*, deprecated, renamed: "init(_:detectionTicks:memoryTicks:)")
    public init(_ configuration: Configuration, suspicionTicks: Int, memoryTicks: Int = 2_400) {
        self.init(configuration, detectionTicks: suspicionTicks, memoryTicks: memoryTicks)
    }
}
