// DeprecatedNames.swift: the former names of renamed public declarations.
// Belongs here: deprecated aliases that keep programs written for a release compiling. Never here: behavior.

/// The former name of `Benchmarks`.
@available(*, deprecated, renamed: "Benchmarks")
public typealias Figures = Benchmarks

/// The former name of `BenchmarkHistory`.
@available(*, deprecated, renamed: "BenchmarkHistory")
public typealias FigureHistory = BenchmarkHistory

/// The former name of `RangeResult`.
@available(*, deprecated, renamed: "RangeResult")
public typealias RangeAnswer = RangeResult

/// The former name of `EtcdBug`.
@available(*, deprecated, renamed: "EtcdBug")
public typealias EtcdMistake = EtcdBug

/// The former name of `Minimizer`.
@available(*, deprecated, renamed: "Minimizer")
public typealias Minimiser = Minimizer

/// The former name of `BuggifyPoint`.
@available(*, deprecated, renamed: "BuggifyPoint")
public typealias ChancePoint = BuggifyPoint

/// The former name of `Buggify`.
@available(*, deprecated, renamed: "Buggify")
public typealias Chances = Buggify

/// The former name of `CheckScope`.
@available(*, deprecated, renamed: "CheckScope")
public typealias Judges = CheckScope

extension World {
    /// The former name of `clientRandom`.
    @available(*, deprecated, renamed: "clientRandom")
    public var clientDice: RandomStream {
        get { clientRandom }
        set { clientRandom = newValue }
    }

    /// The former name of `buggify`.
    @available(*, deprecated, renamed: "buggify")
    public var chances: Buggify { buggify }

    /// The former name of `checkScope`.
    @available(*, deprecated, renamed: "checkScope")
    public var judges: CheckScope {
        get { checkScope }
        set { checkScope = newValue }
    }
}

extension Buggify {
    /// The former name of `hits`.
    @available(*, deprecated, renamed: "hits")
    public var strikes: [Int] { hits }
}

extension Moment {
    /// The former name of `zero`.
    @available(*, deprecated, renamed: "zero")
    public static var beginning: Moment { zero }
}

extension Operation {
    /// The former name of `completion`.
    @available(*, deprecated, renamed: "completion")
    public var answer: (at: UInt64, response: Response)? { completion }
}

extension WatchAttempt {
    /// The former name of `isCancelRequested`.
    @available(*, deprecated, renamed: "isCancelRequested")
    public var isCancelAsked: Bool {
        get { isCancelRequested }
        set { isCancelRequested = newValue }
    }
}

extension Benchmarks {
    /// The former name of `raftOnly(virtualSeconds:)`.
    @available(*, deprecated, renamed: "raftOnly(virtualSeconds:)")
    public static func raftAlone(virtualSeconds: UInt64) -> Int? {
        raftOnly(virtualSeconds: virtualSeconds)
    }
}

extension Minimizer {
    /// The former name of `minimize`.
    @available(*, deprecated, renamed: "minimize")
    public static func minimise(
        _ scenario: Scenario, seed: UInt64, runsMax: Int = Minimizer.runsMax,
        prepare: @escaping (World) -> Void = { _ in }
    ) -> RunChange { minimize(scenario, seed: seed, runsMax: runsMax, prepare: prepare) }
}

extension RunResult {
    /// The former name of `operationCounts`, with its former labels.
    @available(*, deprecated, message: "use operationCounts")
    public var operations: (begun: Int, answered: Int) {
        (operationCounts.begun, operationCounts.completed)
    }
}
