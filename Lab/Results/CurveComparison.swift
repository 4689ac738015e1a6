// CurveComparison.swift: compares one detector with every point of the others, at equal false elections.
// Belongs here: that comparison. Never here: the points (Curve.swift).

/// How a detector's curve lies against the other detectors' points under one set of conditions.
struct CurveComparison {
    private let family: String
    /// The other points, by whether the detector's fastest point with no more false elections is faster or slower.
    private(set) var won: [String] = []
    /// The confidence intervals of the times overlap.
    private(set) var tied: [String] = []
    private(set) var lost: [String] = []

    /// - Parameter challengers: the detectors that are not baselines.
    init(of family: String, in group: [CurvePoint], challengers: [String]) {
        self.family = family
        for other in group where !challengers.contains(other.family) {
            // A mean leaves out the trials without a new leader.
            let best = group.filter {
                $0.family == family && $0.unfinished <= other.unfinished
                    && $0.falseElectionsPerHour.value <= other.falseElectionsPerHour.value
            }.compactMap(\.led).min { $0.value < $1.value }
            if best?.high ?? .infinity < other.led?.low ?? .infinity {
                won.append(other.detector)
            } else if best?.low ?? .infinity > other.led?.high ?? .infinity {
                lost.append(other.detector)
            } else {
                tied.append(other.detector)
            }
        }
    }

    var text: String {
        "\(family), at no more false elections: faster than \(won.count), level with \(tied.count), slower than "
            + "\(lost.count)" + (lost.isEmpty ? "" : " (\(lost.joined(separator: ", ")))")
    }
}
