// CredentialSource.swift: chooses where the access key comes from, in the order of the AWS tools.
// Belongs here: the credential chain, and refusing what it cannot do. Never here: fetching a key
// (Server/Backup/S3), reading settings (AWSSettings.swift).
// Source: botocore's module credentials.

internal import Etcd

package struct AccessKey: Equatable, Sendable {
    package let id: String
    package let secret: String
    /// Empty unless the key is temporary.
    package let sessionToken: String
    /// Seconds since 1970; nil if the key does not expire or its expiry is unknown.
    package var expiry: Int64?
    /// The file and profile that hold the key; empty if the key is not from a shared file.
    var origin = ""

    package init(id: String, secret: String, sessionToken: String) {
        self.id = id
        self.secret = secret
        self.sessionToken = sessionToken
    }
}

/// A role, and the STS server that issues its keys.
package struct AssumedRole: Equatable, Sendable {
    package let arn: String
    package let session: String
    package let service: WebURL
    package var externalID: String?
    package var durationSeconds: Int?
}

/// Where the key comes from.
package indirect enum CredentialSource: Equatable, Sendable {
    case key(AccessKey)
    /// A key in the shared files, where it may be replaced at any time.
    case profileKey(AccessKey)
    case role(AssumedRole, signedBy: CredentialSource)
    case webIdentity(AssumedRole, tokenFile: String)
    case process(command: String)
    /// `path` includes the query, and is requested exactly as it was given.
    case container(WebURL, path: String, token: String, tokenFile: String)
    case instance(WebURL)

    /// Whether this is, or is signed by, a key in the shared files.
    var usesProfileKey: Bool {
        switch self {
        case .profileKey: true
        case .role(_, let signer): signer.usesProfileKey
        default: false
        }
    }

    /// Whether two sources are equal, apart from a different key in the same profile and file.
    func isSameExceptForKey(as other: CredentialSource) -> Bool {
        switch (self, other) {
        case (.profileKey(let key), .profileKey(let otherKey)): key.origin == otherKey.origin
        case (.role(let role, let signer), .role(let otherRole, let otherSigner)):
            role == otherRole && signer.isSameExceptForKey(as: otherSigner)
        default: self == other
        }
    }
}

/// Finds the first source of credentials that is configured.
struct CredentialChain {
    let settings: AWSSettings
    let endpoints: AWSEndpoints

    /// The only hosts besides loopback to which a container's token is sent without TLS: those of ECS and EKS.
    private static let containerHosts = ["169.254.170.2", "169.254.170.23", "fd00:ec2::23"]
    private static let keySettings = ["aws_access_key_id", "aws_secret_access_key"]
    /// A profile with one of these is meant to supply credentials, so the machine's role must not stand in for it.
    private static let identitySettings =
        keySettings + [
            "aws_session_token", "role_arn", "source_profile", "credential_source",
            "credential_process", "web_identity_token_file", "sso_session", "sso_start_url",
        ]

    /// Returns nil if no source is configured.
    func source() throws(ConfigurationError) -> CredentialSource? {
        if let key = try environmentKey() { return key }
        let profile = settings.profile
        if Self.assumesRole(profile) { return try role(of: profile, visited: []) }
        if let own = try ownSource(of: profile, usesVariables: true) { return own }
        if let name = Self.identitySettings.first(where: { profile.settings[$0] != nil }) {
            throw profile.error("it has \(name), but no complete credentials")
        }
        guard settings.variable("AWS_CREDENTIAL_FILE") == nil else {
            throw .refused(
                setting: "AWS_CREDENTIAL_FILE", reason: "use AWS_SHARED_CREDENTIALS_FILE")
        }
        if let container = try container() { return container }
        return try instance(isRequested: false)
    }

    /// A warning if environment variables override the credentials of an explicitly selected profile.
    var warnings: [String] {
        let profile = settings.profile
        let names =
            ["AWS_ACCESS_KEY_ID"]
            + (Self.assumesRole(profile) ? [] : ["AWS_WEB_IDENTITY_TOKEN_FILE"])
        guard settings.value("AWS_PROFILE", "AWS_DEFAULT_PROFILE") != nil,
            Self.identitySettings.contains(where: { profile[$0] != nil }),
            let name = names.first(where: { settings.variable($0) != nil })
        else { return [] }
        return ["\(name) takes precedence over the credentials of AWS profile \"\(profile.name)\""]
    }

    private func environmentKey() throws(ConfigurationError) -> CredentialSource? {
        guard let id = settings.variable("AWS_ACCESS_KEY_ID") else { return nil }
        guard let secret = settings.variable("AWS_SECRET_ACCESS_KEY") else {
            throw .conflict(
                text: "AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY must be set together")
        }
        let token = settings.value("AWS_SESSION_TOKEN", "AWS_SECURITY_TOKEN")
        return .key(AccessKey(id: id, secret: secret, sessionToken: token?.text ?? ""))
    }

    // MARK: profiles

    private static func assumesRole(_ profile: AWSProfile) -> Bool {
        profile["role_arn"] != nil && profile["web_identity_token_file"] == nil
    }

    /// The credentials that a profile supplies directly, without assuming a role through another source.
    ///
    /// - Parameter usesVariables: whether the web identity variables apply; false for a source profile.
    private func ownSource(
        of profile: AWSProfile, usesVariables: Bool
    ) throws(ConfigurationError) -> CredentialSource? {
        func value(_ setting: String) -> String? {
            (usesVariables ? settings.variable("AWS_\(setting.uppercased())") : nil)
                ?? profile[setting]
        }
        if let file = value("web_identity_token_file") {
            guard let arn = value("role_arn") else {
                throw .conflict(
                    text: """
                        AWS_WEB_IDENTITY_TOKEN_FILE needs AWS_ROLE_ARN, and a profile's web_identity_token_file \
                        needs role_arn
                        """)
            }
            let role = AssumedRole(
                arn: arn, session: value("role_session_name") ?? "martlet",
                service: try endpoints.sts())
            return .webIdentity(role, tokenFile: file)
        }
        try refuseInteractive(["sso_account_id", "sso_role_name"], in: profile)
        if let key = try key(in: profile.credentials, file: "credentials", of: profile) {
            return key
        }
        try refuseInteractive(["login_session"], in: profile)
        if let command = profile["credential_process"] { return .process(command: command) }
        return try key(in: profile.config, file: "config", of: profile)
    }

    /// The key in one file's section; a session token in the other file is ignored, as it belongs to another key.
    private func key(
        in section: [String: String], file: String, of profile: AWSProfile
    ) throws(ConfigurationError) -> CredentialSource? {
        guard let id = section["aws_access_key_id"] else { return nil }
        let secret = section["aws_secret_access_key"] ?? profile["aws_secret_access_key"] ?? ""
        guard !id.isEmpty, !secret.isEmpty else {
            throw profile.error("aws_access_key_id and aws_secret_access_key both need a value")
        }
        let token = section["aws_session_token"] ?? section["aws_security_token"] ?? ""
        var key = AccessKey(id: id, secret: secret, sessionToken: token)
        key.origin = "\(file) \(profile.name)"
        return .profileKey(key)
    }

    private func refuseInteractive(
        _ names: [String], in profile: AWSProfile
    ) throws(ConfigurationError) {
        guard let name = names.first(where: { profile[$0] != nil }) else { return }
        throw profile.error(
            """
            \(name) is not supported, because SSO, MFA and console logins are interactive. Use a profile with \
            a key or a credential_process
            """)
    }

    /// - Parameter visited: the profiles whose `source_profile` led here.
    private func role(
        of profile: AWSProfile, visited: [String]
    ) throws(ConfigurationError) -> CredentialSource {
        try refuseInteractive(["mfa_serial"], in: profile)
        let signer: CredentialSource
        switch (settings.value(of: "source_profile", in: profile), profile["credential_source"]) {
        case (let name?, nil):
            signer = try source(in: settings.requireProfile(name), for: profile, visited: visited)
        case (nil, let name?): signer = try namedSource(name, of: profile)
        default:
            throw profile.error(
                "role_arn needs exactly one of source_profile, credential_source and web_identity_token_file"
            )
        }
        let role = AssumedRole(
            arn: profile["role_arn"] ?? "", session: profile["role_session_name"] ?? "martlet",
            service: try endpoints.sts(), externalID: profile["external_id"],
            durationSeconds: profile["duration_seconds"].flatMap { Int($0) })
        return .role(role, signedBy: signer)
    }

    /// The credentials of a source profile; its key takes precedence over its role, so a profile can be its own source.
    private func source(
        in profile: AWSProfile, for parent: AWSProfile, visited: [String]
    ) throws(ConfigurationError) -> CredentialSource {
        let hasKey = Self.keySettings.contains { profile[$0] != nil }
        guard !visited.contains(profile.name), profile.name != parent.name || hasKey else {
            throw parent.error("source_profile forms a cycle")
        }
        if !hasKey, Self.assumesRole(profile) {
            return try role(of: profile, visited: visited + [parent.name])
        }
        guard let own = try ownSource(of: profile, usesVariables: false) else {
            throw parent.error("its source_profile \"\(profile.name)\" has no credentials")
        }
        return own
    }

    private func namedSource(
        _ name: String, of profile: AWSProfile
    ) throws(ConfigurationError) -> CredentialSource {
        let found: CredentialSource?
        let requirement: String
        switch name {
        case "Environment":
            found = try environmentKey()
            requirement = "AWS_ACCESS_KEY_ID is not set"
        case "EcsContainer":
            found = try container()
            requirement = "no AWS_CONTAINER_CREDENTIALS_* variable is set"
        case "Ec2InstanceMetadata":
            found = try instance(isRequested: true)
            requirement = "AWS_EC2_METADATA_DISABLED is true"
        default:
            throw profile.error(
                "credential_source must be Environment, EcsContainer or Ec2InstanceMetadata")
        }
        guard let found else {
            throw profile.error("credential_source is \(name), but \(requirement)")
        }
        return found
    }

    // MARK: container and instance roles

    private func container() throws(ConfigurationError) -> CredentialSource? {
        let relative = "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI"
        guard let given = settings.value(relative, "AWS_CONTAINER_CREDENTIALS_FULL_URI") else {
            return nil
        }
        let text = (given.name == relative ? "http://\(Self.containerHosts[0])" : "") + given.text
        let (scheme, rest) = String(text.prefix { $0 != "#" }).splitOnce(at: "://")
        let authority = (rest ?? "").prefix { $0 != "/" && $0 != "?" }
        let path = (rest ?? "").dropFirst(authority.count)
        let url = try AWSSettings.Value(text: "\(scheme)://\(authority)", name: given.name).url()
        guard
            url.isSecure || Self.containerHosts.contains(url.host)
                || ProxySettings.isLoopback(url.host)
        else {
            throw .conflict(
                text:
                    "\(given.name) must use https, unless it is on loopback or the address of ECS or EKS"
            )
        }
        let token = settings.variable("AWS_CONTAINER_AUTHORIZATION_TOKEN") ?? ""
        guard path.utf8.allSatisfy({ $0 > 0x20 && $0 < 0x7f }), !token.contains(where: \.isNewline)
        else {
            throw .conflict(
                text: "\(given.name) or AWS_CONTAINER_AUTHORIZATION_TOKEN has an invalid character")
        }
        return .container(
            url, path: path.first == "/" ? String(path) : "/\(path)", token: token,
            tokenFile: settings.variable("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE") ?? "")
    }

    /// Unlike the AWS tools, Martlet contacts the metadata service only if a setting asks for it.
    private func instance(isRequested: Bool) throws(ConfigurationError) -> CredentialSource? {
        let isDisabled = settings.variable("AWS_EC2_METADATA_DISABLED").flatMap {
            FlagValue.boolean($0.lowercased())
        }
        guard isDisabled != true else { return nil }
        if let given = settings.value(
            "AWS_EC2_METADATA_SERVICE_ENDPOINT", or: "ec2_metadata_service_endpoint")
        {
            return .instance(try given.url())
        }
        guard isRequested || isDisabled == false else { return nil }
        let mode = settings.value(
            "AWS_EC2_METADATA_SERVICE_ENDPOINT_MODE", or: "ec2_metadata_service_endpoint_mode")
        let version = mode?.text.lowercased() ?? (settings.isOn("imds_use_ipv6") ? "ipv6" : "ipv4")
        guard let host = ["ipv4": "169.254.169.254", "ipv6": "[fd00:ec2::254]"][version] else {
            throw .conflict(text: "\(mode?.name ?? "") must be IPv4 or IPv6")
        }
        return .instance(try AWSSettings.Value(text: "http://\(host)", name: host).url())
    }
}
