// AWSSettings.swift: the AWS_* variables and the selected profile of the shared files.
// Belongs here: finding the files and profiles, and the precedence of a variable over a profile. Never here: file
// syntax (AWSFile.swift), endpoints (AWSEndpoint.swift), the credential chain (CredentialSource.swift).
// Source: botocore's modules session and configprovider.

internal import Etcd
internal import Glibc

/// One profile, from both files.
struct AWSProfile {
    let name: String
    /// The profile's section in each file; empty if there is none.
    var config: [String: String] = [:]
    var credentials: [String: String] = [:]

    /// All settings, including empty ones; the credentials file takes precedence.
    var settings: [String: String] { AWSFile.merged(credentials, over: config) }

    /// The value of a setting, unless it is missing or empty.
    subscript(setting: String) -> String? { settings[setting].flatMap { $0.isEmpty ? nil : $0 } }

    /// An error about this profile; `problem` must not quote a value that may be secret.
    func error(_ problem: String) -> ConfigurationError {
        .conflict(text: "AWS profile \"\(name)\": \(problem)")
    }
}

/// The environment and the shared files at one moment.
struct AWSSettings {
    /// A value, and the name by which messages refer to it.
    struct Value {
        let text: String
        let name: String

        func url() throws(ConfigurationError) -> WebURL {
            do throws(ValueError) {
                return try WebURL(text)
            } catch {
                // The URL is not quoted, because it may hold a password.
                throw .conflict(text: "\(name) is not \(error.expected)")
            }
        }
    }

    private let environment: [String: String]
    private(set) var config = AWSFile(path: "", text: "")
    private var credentials = AWSFile(path: "", text: "")
    /// The selected profile; empty if none is named and there is no default profile.
    private(set) var profile = AWSProfile(name: "default")
    private(set) var warnings: [String] = []

    init(_ environment: [String: String], read: (String) -> String?) throws(ConfigurationError) {
        self.environment = environment
        config = try file("config", namedBy: "AWS_CONFIG_FILE", read)
        credentials = try file("credentials", namedBy: "AWS_SHARED_CREDENTIALS_FILE", read)
        let names = ["AWS_PROFILE", "AWS_DEFAULT_PROFILE"].compactMap { value($0) }
        // The AWS tools disagree about which of the two takes precedence.
        guard names.first?.text == names.last?.text else {
            throw .conflict(
                text: "AWS_PROFILE and AWS_DEFAULT_PROFILE name different profiles; unset one")
        }
        if let name = names.first {
            profile = try requireProfile(name)
        } else if let found = try findProfile("default") {
            profile = found
        }
    }

    /// A variable's value without the trailing newline that values from files often have; nil if unset or empty.
    func variable(_ name: String) -> String? {
        let text = AWSFile.trimmed((environment[name] ?? "")[...])
        return text.isEmpty ? nil : text
    }

    /// The first of the variables that is set, or else a setting of the selected profile.
    func value(_ variables: String..., or setting: String? = nil) -> Value? {
        for name in variables {
            if let text = variable(name) { return Value(text: text, name: name) }
        }
        return setting.flatMap { value(of: $0, in: profile) }
    }

    func value(of setting: String, in profile: AWSProfile) -> Value? {
        profile[setting].map {
            Value(text: $0, name: "\(setting) of AWS profile \"\(profile.name)\"")
        }
    }

    /// Whether a setting, or its variable `AWS_<SETTING>`, is `true`, ignoring case.
    func isOn(_ setting: String) -> Bool {
        value("AWS_\(setting.uppercased())", or: setting)?.text.lowercased() == "true"
    }

    /// The profile that a variable or setting names.
    func requireProfile(_ name: Value) throws(ConfigurationError) -> AWSProfile {
        if let found = try findProfile(name.text) { return found }
        throw .conflict(
            text: """
                \(name.name) names the profile "\(name.text)", which is in neither \(config.path) nor \
                \(credentials.path), or this user may not read the file
                """)
    }

    private func findProfile(_ name: String) throws(ConfigurationError) -> AWSProfile? {
        let bare = name.split(whereSeparator: \.isWhitespace).map(String.init)
        let prefixed = ["profile", name]
        // The config file uses `[profile NAME]` and the credentials file `[NAME]`; the other form is only a fallback.
        var inConfig = try config.section(name == "default" ? [bare, prefixed] : [prefixed])
        if inConfig == nil { inConfig = try config.section([bare]) }
        var inCredentials = try credentials.section([bare])
        if inCredentials == nil { inCredentials = try credentials.section([prefixed]) }
        guard inConfig != nil || inCredentials != nil else { return nil }
        return AWSProfile(name: name, config: inConfig ?? [:], credentials: inCredentials ?? [:])
    }

    private mutating func file(
        _ name: String, namedBy variableName: String, _ read: (String) -> String?
    ) throws(ConfigurationError) -> AWSFile {
        let given = variable(variableName)
        let path = expanded(given ?? "~/.aws/\(name)")
        if let text = read(path) { return AWSFile(path: path, text: text) }
        if access(path, R_OK) != 0, errno == EACCES {
            guard given == nil else {
                throw .conflict(text: "\(variableName) names \(path), which this user may not read")
            }
            if access(path, F_OK) == 0 {
                warnings.append("\(path) is ignored: this user may not read it")
            }
        } else if given != nil, access(path, F_OK) != 0 {
            warnings.append("\(variableName) is ignored: \(path) does not exist")
        }
        return AWSFile(path: path, text: "")
    }

    /// Replaces `$NAME`, `${NAME}` and a leading `~/`, which systemd's environment files leave as they are.
    private func expanded(_ path: String) -> String {
        let parts = path.split(separator: "$", omittingEmptySubsequences: false)
        var result = String(parts[0])
        for part in parts.dropFirst() {
            let isBraced = part.first == "{"
            let name = part.dropFirst(isBraced ? 1 : 0).prefix {
                $0.isLetter || $0.isNumber || $0 == "_"
            }
            let rest = part.dropFirst(name.count + (isBraced ? 2 : 0))
            result += environment[String(name)].map { "\($0)\(rest)" } ?? "$\(part)"
        }
        guard result.hasPrefix("~/"), let home = variable("HOME") ?? Self.accountHome else {
            return result
        }
        return "\(home)\(result.dropFirst())"
    }

    /// The user's home directory from the password database, because a service may have no `HOME`.
    private static var accountHome: String? {
        var entry = passwd()
        var found: UnsafeMutablePointer<passwd>?
        let size = 16 << 10
        let buffer = UnsafeMutablePointer<CChar>.allocate(capacity: size)
        defer { buffer.deallocate() }
        guard getpwuid_r(getuid(), &entry, buffer, size, &found) == 0, found != nil else {
            return nil
        }
        return String(cString: entry.pw_dir)
    }
}
