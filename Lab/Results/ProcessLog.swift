// ProcessLog.swift: parses the output of Lab/Processes/trials.py, which runs trials with real members.
// Belongs here: converting that output to `Trial` values. Never here: running the script (LabRun+Subprocesses.swift).

/// The parsed log of world `processes`; all times are microseconds on the same clock.
package struct ProcessLog {
    private struct Entry {
        var seed: UInt64
        var fault = 0
        var spurious: Int?
        var elections: [(time: Int, terms: Int)] = []
        var clients = ClientLog()
        var isServed = false
    }

    private let settings: Settings
    private var entries: [Entry] = []

    package init(_ text: String, _ settings: Settings) throws(LabError) {
        self.settings = settings
        for line in text.split(separator: "\n") { try read(line) }
    }

    private mutating func read(_ line: Substring) throws(LabError) {
        let words = line.split(separator: " ")
        let numbers = words.dropFirst().compactMap { Int($0) }
        let last = entries.count - 1
        switch (words.first, numbers.count) {
        case ("trial", 1): entries.append(Entry(seed: UInt64(numbers[0])))
        case ("fault", 1) where last >= 0: entries[last].fault = numbers[0]
        case ("spurious", 1) where last >= 0: entries[last].spurious = numbers[0]
        case ("led", 2) where last >= 0:
            entries[last].elections.append((numbers[0], numbers[1]))
        case ("served", 1) where last >= 0: entries[last].isServed = numbers[0] == 1
        case ("answer", 3) where last >= 0:
            guard words.count == 5, let kind = Column(rawValue: String(words[2])) else {
                throw LabError("\"\(line)\" is not a valid response record")
            }
            entries[last].clients.note(
                client: numbers[0], kind, began: numbers[1], ended: numbers[2])
        default: throw LabError("\"\(line)\" is not a valid trial record")
        }
    }

    /// Returns the trials, and adds their responses to `timeline`.
    package func trials(_ timeline: inout Timeline?) -> [Trial] {
        let length = settings.length.microseconds
        return entries.map { entry in
            var trial = Trial(seed: entry.seed)
            trial[.spurious] = entry.spurious
            trial[.led] = entry.elections.first.map { $0.time - entry.fault }
            trial[.settled] = entry.elections.last.map { $0.time - entry.fault } ?? 0
            trial[.terms] = entry.elections.last?.terms ?? 0
            entry.clients.fill(
                &trial, fault: entry.fault, length: length, writers: 0..<settings.clients,
                sites: settings.writerSites, timeline: &timeline)
            let isLate = trial[.settled].map { $0 > length * 3 / 4 } ?? false
            trial.outcome =
                entry.elections.count > 1 && isLate
                ? .unstable : !entry.isServed ? .never : entry.elections.isEmpty ? .kept : .moved
            return trial
        }
    }
}
