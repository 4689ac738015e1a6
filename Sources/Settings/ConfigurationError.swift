// ConfigurationError.swift: errors in flags, environment variables and the configuration file.
// Belongs here: the cases and their messages for operators. Never here: detecting errors (the parsers and checks in
// this directory), printing them or exiting with status 2 (Process.swift).

/// A configuration error that prevents the process from starting.
package enum ConfigurationError: Error, Equatable, CustomStringConvertible {
    /// A flag that neither etcd nor Martlet has.
    case unknownFlag(name: String, suggestion: String?)
    /// A positional argument where a flag was expected.
    case strayArgument(text: String)
    /// A subcommand of etcd's binary that Martlet does not include.
    case etcdCommand(name: String)
    /// The last argument is a flag that needs a value.
    case missingValue(flag: String)
    case badValue(setting: String, value: String, expected: String)
    /// An etcd setting that Martlet does not support and must not ignore.
    case refused(setting: String, reason: String)
    /// Settings that are each valid but not together.
    case conflict(text: String)
    /// A configuration file that cannot be read or parsed.
    case file(path: String, problem: String)

    package var description: String {
        switch self {
        case .unknownFlag(let name, let suggestion):
            let hint =
                suggestion.map { "; did you mean --\($0)?" } ?? "; see \"martlet help flags\""
            return "unknown flag --\(name)\(hint)"
        case .strayArgument(let text):
            return
                "\"\(text)\" is not a flag or command; see \"martlet help\". Write boolean values as --flag=false"
        case .etcdCommand(let name):
            return
                """
                Martlet does not include etcd's proxies: run "\(name)" with etcd's own binary, which \
                also works in front of Martlet
                """
        case .missingValue(let flag):
            return "--\(flag) needs a value"
        case .badValue(let setting, let value, let expected):
            return "\(setting): \"\(value)\" is not valid: expected \(expected)"
        case .refused(let setting, let reason):
            return "\(setting) is not supported: \(reason)"
        case .conflict(let text):
            return text
        case .file(let path, let problem):
            return "configuration file \(path): \(problem)"
        }
    }
}
