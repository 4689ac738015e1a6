// Keyword.swift: the aliases of keywords in experiment files.
// Belongs here: which old spelling means which documented one. Never here: what a keyword does (Settings.swift).
//
// Series labels and CSV files keep the experiment file's spelling, so that an old experiment's output stays the same.

/// Maps the old spellings of keywords to the documented ones.
enum Keyword {
    /// The documented name of a setting.
    static func setting(_ word: Substring) -> Substring {
        switch word {
        case "way": "latency"
        case "save": "fsync"
        case "suspicion": "detection"
        default: word
        }
    }

    /// The documented name of a fault.
    static func fault(_ word: Substring) -> Substring {
        switch word {
        case "deaf": "cut-inbound"
        case "mute": "cut-outbound"
        case "move": "transfer"
        case "ways": "links"
        default: word
        }
    }

    /// The documented name of a statistic.
    static func statistic(_ word: Substring) -> Substring {
        switch word {
        case "least": "min"
        case "most": "max"
        default: word
        }
    }
}

extension Label {
    /// The label in the documented spelling, used for comparisons.
    var canonical: Label {
        guard name == "fault" else {
            return Label(name: String(Keyword.setting(name[...])), value: value)
        }
        let kind: Substring = value.prefix { $0 != "_" }
        return Label(
            name: name, value: String(Keyword.fault(kind)) + String(value[kind.endIndex...]))
    }
}
