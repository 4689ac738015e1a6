// Picture.swift: the HTML timeline of a simulated world.
// Belongs here: selecting what to draw. Never here: rendering (TimelinePage.swift), recording (Trace.swift).

// `Moment` and `ScenarioError` are part of this module's public API.
@_exported public import SimulationShared

/// Renders runs as HTML timelines.
public enum Picture {
    /// Returns the timeline of a world that ran with `keepsLines`.
    public static func html(of world: World) -> String {
        let verdict = world.failure.map { "\($0.rule): \($0.text)" }
        var timeline = TimelinePage(
            title: "seed \(world.setup.seed)", verdict: verdict ?? "no violation",
            lanes: world.nodes.indices.map { "n\($0)" }, lines: world.trace.lines,
            bands: world.plan.bands)
        timeline.violation = verdict.map {
            TraceEvent(
                time: world.failureMoment, kind: .broken, node: -1, first: 0, second: 0, text: $0,
                message: 0)
        }
        timeline.showsTrace = true
        timeline.explanation = """
            Each row shows its trace line: machine, kind, two numbers \
            (see Documentation/internals/Simulation.md) and text. \
            Search the trace for the number after # to follow a message.
            """
        return timeline.html
    }
}

extension World {
    /// The recorded trace, one line per event.
    public var traceText: String { trace.lines.map { $0.line + "\n" }.joined() }
}
