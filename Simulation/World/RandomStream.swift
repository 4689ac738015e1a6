// RandomStream.swift: the PRNG streams of a world, all derived from one seed.
// Belongs here: the streams and their distributions. Never here: the decisions based on them.
// Each purpose has its own stream, so an extra draw in one does not affect the others.

import Raft

/// A deterministic stream of pseudorandom numbers.
public struct RandomStream: Sendable {
    enum Purpose: UInt64, Sendable {
        case swarm = 1
        case network, disk, process, clients, faults, node
    }

    private var generator: SeededGenerator

    /// Derives the stream for a purpose; `number` distinguishes several streams with the same purpose.
    init(seed: UInt64, _ purpose: Purpose, number: UInt64 = 0) {
        var root = SeededGenerator(seed: seed ^ purpose.rawValue &* 0xD6E8_FEB8_6659_FD93)
        generator = SeededGenerator(seed: root.next() ^ number &* 0xA24B_AED4_963E_E407)
    }

    /// Returns a uniformly random 64-bit value.
    public mutating func next() -> UInt64 { generator.next() }

    /// Returns a random number in `0..<bound`.
    public mutating func below(_ bound: Int) -> Int {
        Int(generator.next(below: UInt64(bound)))
    }

    /// Returns a random number in `range`.
    public mutating func within(_ range: ClosedRange<UInt64>) -> UInt64 {
        let width = range.upperBound - range.lowerBound
        return range.lowerBound + (width == 0 ? 0 : generator.next(below: width + 1))
    }

    /// Returns true with the given probability; a probability of 0 does not advance the stream.
    mutating func chance(perMillion: UInt64) -> Bool {
        perMillion > 0 && generator.next(below: 1_000_000) < perMillion
    }

    /// Returns true with the given probability in percent.
    public mutating func chance(percent: UInt64) -> Bool {
        percent > 0 && generator.next(below: 100) < percent
    }

    /// Returns a heavy-tailed duration: usually 0.25 to 1.25 times `mean`, and always less than 80 times `mean`.
    public mutating func heavyTail(mean: UInt64) -> UInt64 {
        guard mean > 0 else { return 0 }
        var scale = mean
        var doublings = 0
        while doublings < 6, generator.next(below: 8) == 0 {
            scale *= 2
            doublings += 1
        }
        return scale / 4 + generator.next(below: max(1, scale))
    }

    /// Returns a random element; nil if the array is empty.
    public mutating func pick<Element>(_ elements: [Element]) -> Element? {
        elements.isEmpty ? nil : elements[below(elements.count)]
    }

    /// Returns the elements shuffled.
    public mutating func reordered<Element>(_ elements: [Element]) -> [Element] {
        var result = elements
        guard result.count > 1 else { return result }
        for position in (1..<result.count).reversed() {
            result.swapAt(position, below(position + 1))
        }
        return result
    }
}

/// The former name of `RandomStream`.
@available(*, deprecated, renamed: "RandomStream")
public typealias Dice = RandomStream
