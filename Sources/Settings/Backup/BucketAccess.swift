// BucketAccess.swift: the server, credentials and proxy for a bucket, from the standard AWS variables and files.
// Belongs here: choosing the source of the key. Never here: fetching it, or any request (Server/Backup/S3).
// Source: AWS SDKs and Tools Reference Guide, "Environment variables" and "Standardized credential providers".

internal import Etcd

/// An access key.
package struct AccessKey: Equatable, Sendable {
    package let id: String
    package let secret: String
    /// Of a temporary key; otherwise empty.
    package let sessionToken: String
    /// Seconds since 1970; nil if it does not expire, or that is not known.
    package var expiry: Int64?

    package init(id: String, secret: String, sessionToken: String) {
        (self.id, self.secret, self.sessionToken) = (id, secret, sessionToken)
    }
}

/// Where the key comes from.
package enum CredentialSource: Equatable, Sendable {
    case key(AccessKey)
    case webIdentity(role: String, tokenFile: String, session: String, service: WebURL)
    case process(command: String)
    case container(WebURL, token: String, tokenFile: String)
    case instance(WebURL)
}

/// Who accesses a bucket, and by which server.
package struct BucketAccess: Sendable {
    package let source: CredentialSource
    package let region: String
    /// Another server than Amazon's.
    package let endpoint: WebURL?
    /// Authorities; empty for those of the system.
    package let trustedCAFile: String
    package let proxies: ProxySettings

    /// The only hosts beside loopback to which a container's token is sent without TLS: those of ECS and EKS.
    private static let containerHosts = ["169.254.170.2", "169.254.170.23", "fd00:ec2::23"]

    /// Takes the variables of a process.
    ///
    /// - Parameters:
    ///   - subject: what needs the credentials, for the error.
    ///   - read: returns the text of a file, or nil.
    /// - Throws: if no source of credentials is configured, or an address can't be read.
    package init(
        _ environment: [String: String], for subject: String = "--martlet-backup-s3",
        read: (String) -> String? = { _ in nil }
    ) throws(ConfigurationError) {
        let variables = Variables(all: environment)
        let profile = variables.profile(read: read)
        region =
            variables.first("AWS_REGION", "AWS_DEFAULT_REGION") ?? profile["region"] ?? "us-east-1"
        trustedCAFile = variables.first("AWS_CA_BUNDLE") ?? ""
        endpoint = try variables.url("AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL")
        proxies = ProxySettings(environment)
        guard let source = try Self.source(variables, profile, region: region) else {
            throw .conflict(
                text: """
                    \(subject) needs credentials in AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, a web identity, \
                    container credentials or an AWS profile. For an instance role, set AWS_EC2_METADATA_DISABLED=false
                    """)
        }
        self.source = source
    }

    /// Amazon's host for a service.
    package static func host(of service: String, in region: String) -> String {
        "\(service).\(region).amazonaws.com\(region.hasPrefix("cn-") ? ".cn" : "")"
    }

    private static func source(
        _ variables: Variables, _ profile: [String: String], region: String
    ) throws(ConfigurationError) -> CredentialSource? {
        if let id = variables.first("AWS_ACCESS_KEY_ID") {
            // Half a key is a mistake, and no reason to act as somebody else.
            return variables.first("AWS_SECRET_ACCESS_KEY").map {
                .key(
                    AccessKey(
                        id: id, secret: $0, sessionToken: variables.first("AWS_SESSION_TOKEN") ?? ""
                    ))
            }
        }
        if let file = variables.first("AWS_WEB_IDENTITY_TOKEN_FILE") {
            guard let role = variables.first("AWS_ROLE_ARN") else {
                throw .conflict(text: "AWS_WEB_IDENTITY_TOKEN_FILE needs AWS_ROLE_ARN")
            }
            let given = try variables.url("AWS_ENDPOINT_URL_STS", "AWS_ENDPOINT_URL")
            let amazon = try Variables.url(
                "https://\(host(of: "sts", in: region))", of: "AWS_REGION")
            return .webIdentity(
                role: role, tokenFile: file,
                session: variables.first("AWS_ROLE_SESSION_NAME") ?? "martlet",
                service: given ?? amazon)
        }
        if let id = profile["aws_access_key_id"], let secret = profile["aws_secret_access_key"] {
            return .key(
                AccessKey(id: id, secret: secret, sessionToken: profile["aws_session_token"] ?? ""))
        }
        if let command = profile["credential_process"] { return .process(command: command) }
        if let url = try containerURL(variables) {
            return .container(
                url, token: variables.first("AWS_CONTAINER_AUTHORIZATION_TOKEN") ?? "",
                tokenFile: variables.first("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE") ?? "")
        }
        // Unlike the SDKs, Martlet never probes the metadata service unasked.
        let isDisabled = variables.first("AWS_EC2_METADATA_DISABLED").flatMap(FlagValue.boolean)
        guard isDisabled != true else { return nil }
        if let url = try variables.url("AWS_EC2_METADATA_SERVICE_ENDPOINT") {
            return .instance(url)
        }
        return isDisabled == nil
            ? nil : .instance(try Variables.url("http://169.254.169.254", of: ""))
    }

    private static func containerURL(_ variables: Variables) throws(ConfigurationError) -> WebURL? {
        let (relative, full) = (
            "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI", "AWS_CONTAINER_CREDENTIALS_FULL_URI"
        )
        let url =
            if let path = variables.first(relative) {
                try Variables.url("http://\(containerHosts[0])\(path)", of: relative)
            } else {
                try variables.url(full)
            }
        guard let url, !url.isSecure, !containerHosts.contains(url.host),
            !ProxySettings.isLoopback(url.host)
        else { return url }
        throw .conflict(
            text: "\(full) must use https, unless it is on loopback or the address of ECS or EKS")
    }
}

/// The environment, as the AWS tools read it.
private struct Variables {
    let all: [String: String]

    /// The first value that is not empty; those from files often end with a line.
    func first(_ names: String...) -> String? { first(of: names) }

    private func first(of names: [String]) -> String? {
        names.lazy.compactMap { all[$0].map { Self.trimmed($0[...]) } }.first { !$0.isEmpty }
    }

    private static func trimmed(_ text: Substring) -> String {
        String(text.drop(while: \.isWhitespace).reversed().drop(while: \.isWhitespace).reversed())
    }

    func url(_ names: String...) throws(ConfigurationError) -> WebURL? {
        guard let text = first(of: names) else { return nil }
        return try Self.url(text, of: names.joined(separator: " or "))
    }

    static func url(_ text: String, of name: String) throws(ConfigurationError) -> WebURL {
        do throws(ValueProblem) {
            return try WebURL(text)
        } catch {
            // Without what it is: it may have a password.
            throw .conflict(text: "\(name) is not \(error.expected)")
        }
    }

    /// The settings of the chosen profile in the shared config and credentials files.
    func profile(read: (String) -> String?) -> [String: String] {
        let name = first("AWS_PROFILE") ?? "default"
        var settings: [String: String] = [:]
        for (variable, file) in [
            ("AWS_CONFIG_FILE", "config"), ("AWS_SHARED_CREDENTIALS_FILE", "credentials"),
        ] {
            let path = first(variable) ?? first("HOME").map { "\($0)/.aws/\(file)" }
            var isChosen = false
            for raw in (path.flatMap(read) ?? "").split(whereSeparator: \.isNewline) {
                let line = Self.trimmed(raw.drop { $0 == "\u{feff}" })
                if line.hasPrefix("[") {
                    let words = line.dropFirst().prefix { $0 != "]" }.split(
                        whereSeparator: \.isWhitespace)
                    isChosen = words == [name[...]] || words == ["profile", name[...]]
                } else if isChosen, case (let key, let value?) = line.splitOnce(at: "=") {
                    settings[Self.trimmed(key[...])] = Self.trimmed(value[...])
                }
            }
        }
        return settings
    }
}
