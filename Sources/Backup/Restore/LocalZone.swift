// LocalZone.swift: whether the C library knows the local time zone.
// Belongs here: TZ and the zone files. Never here: dates (CivilTime.swift).
// Source: tzset(3), which uses UTC without an error for a zone that it cannot find; tzfile(5).

internal import Glibc

enum LocalZone {
    private static let systemFile = "/etc/localtime"
    /// Zone names for which the C library's fallback to UTC is correct.
    private static let namesOfUTC = ["", "UTC", "UCT", "GMT", "Universal", "Zulu"]

    /// Why local times cannot be converted; nil if they can.
    static var problem: String? {
        guard let setting = getenv("TZ").map({ String(cString: $0) }) else {
            var status = stat()
            return lstat(systemFile, &status) != 0 || isZoneFile(systemFile)
                ? nil : "the time zone that \(systemFile) names is not installed"
        }
        let name = setting.hasPrefix(":") ? String(setting.dropFirst()) : setting
        let folder = getenv("TZDIR").map { String(cString: $0) } ?? ""
        let path =
            name.hasPrefix("/")
            ? name : "\(folder.isEmpty ? "/usr/share/zoneinfo" : folder)/\(name)"
        let isUTC = namesOfUTC.contains(name.hasPrefix("Etc/") ? String(name.dropFirst(4)) : name)
        return isUTC || isZoneFile(path) || isPOSIXRule(name)
            ? nil : "the time zone TZ=\(setting) is not installed"
    }

    private static func isZoneFile(_ path: String) -> Bool {
        let descriptor = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK)
        guard descriptor >= 0 else { return false }
        defer { close(descriptor) }
        var magic = [UInt8](repeating: 0, count: 4)
        return read(descriptor, &magic, 4) == 4 && magic == Array("TZif".utf8)
    }

    /// Whether `text` is a complete POSIX TZ rule, such as JST-9 or CET-1CEST,M3.5.0,M10.5.0/3.
    ///
    /// A daylight saving rule without dates is rejected, because the C library would assume the US dates.
    static func isPOSIXRule(_ text: String) -> Bool {
        let parts = text.split(separator: ",", omittingEmptySubsequences: false)
        var rest = parts[0]
        guard takeName(&rest), takeOffset(&rest) else { return false }
        guard !rest.isEmpty else { return parts.count == 1 }
        guard takeName(&rest), rest.isEmpty || takeOffset(&rest), rest.isEmpty else { return false }
        return parts.count == 3
            && parts.dropFirst().allSatisfy { date in
                !date.isEmpty && date.allSatisfy { "JM0123456789./:+-".contains($0) }
            }
    }

    private static func takeName(_ text: inout Substring) -> Bool {
        let isQuoted = text.first == "<"
        let name =
            isQuoted
            ? text.dropFirst().prefix { $0 != ">" } : text.prefix { $0.isASCII && $0.isLetter }
        text = text[name.endIndex...].dropFirst(isQuoted ? 1 : 0)
        return name.count >= 3
    }

    private static func takeOffset(_ text: inout Substring) -> Bool {
        if text.first == "+" || text.first == "-" { text = text.dropFirst() }
        let digits = text.prefix { "0123456789:".contains($0) }
        text = text[digits.endIndex...]
        return UInt8(digits.prefix { $0 != ":" }).map { $0 <= 24 } ?? false
    }
}
