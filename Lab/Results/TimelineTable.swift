// TimelineTable.swift: timeline.csv, the number of client responses in each time slice around the fault.
// Belongs here: the format. Never here: counting (Trial.swift).

package enum TimelineTable {
    /// Formats the timelines as CSV; nil if there are none.
    package static func text(_ experiment: Experiment, _ timelines: [Timeline?]) -> String? {
        guard timelines.contains(where: { $0 != nil }) else { return nil }
        var text = header(experiment) + "\n"
        for (series, timeline) in zip(experiment.series, timelines) {
            guard let timeline, timeline.trials > 0 else { continue }
            let labels = series.labels.map { $0.value + "," }.joined()
            for index in timeline.writes.indices {
                let time = index * timeline.slice.microseconds - timeline.before.microseconds
                text +=
                    "\(labels)\(Decimal.text(thousandths: time)),\(timeline.trials),"
                    + "\(timeline.writes[index]),\(timeline.reads[index])\n"
            }
        }
        return text
    }

    private static func header(_ experiment: Experiment) -> String {
        experiment.sweeps.map { $0 + "," }.joined() + "from,trials,writes,reads"
    }

    /// Adds the counts from another run's timeline.csv.
    package static func read(
        _ text: String, _ experiment: Experiment, into timelines: inout [Timeline?], file: String
    ) throws(LabError) {
        let lines = text.split(whereSeparator: \.isNewline)
        guard lines.first.map(String.init) == header(experiment) else {
            throw LabError("\(file) is not a timeline of \(experiment.name)")
        }
        var read = timelines.map { $0?.empty }
        for (number, line) in lines.enumerated().dropFirst() {
            let cells = line.split(separator: ",", omittingEmptySubsequences: false)
            let values = cells.suffix(4).compactMap(Decimal.thousandths)
            let labels = zip(experiment.sweeps, cells).map {
                Label(name: $0, value: String($1))
            }
            guard values.count == 4, cells.count == experiment.sweeps.count + 4,
                let series = experiment.series.firstIndex(where: { $0.labels == labels })
            else {
                throw LabError("\(file):\(number + 1): not a timeline row of \(experiment.name)")
            }
            read[series]?.set(
                at: values[0], trials: values[1] / 1000, writes: values[2] / 1000,
                reads: values[3] / 1000)
        }
        for (series, timeline) in read.enumerated() {
            if let timeline { timelines[series]?.add(timeline) }
        }
    }
}
