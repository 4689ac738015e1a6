// Distributions.swift: random variables from the seeded generator.
// Belongs here: the transformations. Never here: what they model (Conditions.swift).

import Glibc
import Raft

extension SeededGenerator {
    /// Uniform in (0, 1]; zero is excluded, so that the logarithm is finite.
    mutating func unit() -> Double { Double(next() >> 11 + 1) / Double(1 << 53) }

    /// Exponential with a mean of 1.
    mutating func exponential() -> Double { -log(unit()) }

    /// Pareto of the second kind: the result exceeds `x` with probability `(1 + x)^-alpha`.
    mutating func pareto(alpha: Double) -> Double { pow(unit(), -1 / alpha) - 1 }

    /// Log-normal with a median of 1, by the Box-Muller transform.
    mutating func logNormal(sigma: Double) -> Double {
        exp(sigma * (2 * exponential()).squareRoot() * cos(2 * .pi * unit()))
    }
}
