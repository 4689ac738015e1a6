// BucketAccess.swift: the server, credentials and proxy for a bucket, from the standard AWS variables and files.
// Belongs here: putting these together, and reloading a rotated key. Never here: the rules for each
// (AWSEndpoint.swift, CredentialSource.swift, ProxySettings.swift), or any request (Server/Backup/S3).

/// The endpoint, credentials and proxies for accessing a bucket.
package struct BucketAccess: Sendable {
    package let source: CredentialSource
    package let region: String
    package let endpoint: S3Endpoint
    /// The CAs for S3 and STS; empty for those of the system.
    package let trustedCAFile: String
    /// The CAs for container and instance credentials, to which a profile's `ca_bundle` does not apply.
    package let metadataCAFile: String
    package let proxies: ProxySettings
    private let profileWarnings: [String]
    private let wantsAcceleration: Bool
    private let environment: [String: String]
    private let read: @Sendable (String) -> String?

    /// Resolves the variables of a process, and the files that they name.
    ///
    /// - Parameters:
    ///   - subject: the flag or command that needs the credentials, for error messages.
    ///   - read: returns the text of a file, or nil.
    /// - Throws: if no source of credentials is configured, or a setting is invalid or not supported.
    package init(
        _ environment: [String: String], for subject: String = "--martlet-backup-s3",
        read: @escaping @Sendable (String) -> String? = { _ in nil }
    ) throws(ConfigurationError) {
        let settings = try AWSSettings(environment, read: read)
        let endpoints = try AWSEndpoints(settings)
        endpoint = try endpoints.s3()
        let chain = CredentialChain(settings: settings, endpoints: endpoints)
        guard let source = try chain.source() else {
            let text = """
                \(subject) needs credentials in AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, a web identity, \
                container credentials or an AWS profile. For an instance role, set AWS_EC2_METADATA_DISABLED=false
                """
            throw .conflict(text: ([text] + settings.warnings).joined(separator: ". "))
        }
        self.source = source
        region = endpoints.region
        trustedCAFile = settings.value("AWS_CA_BUNDLE", or: "ca_bundle")?.text ?? ""
        metadataCAFile = settings.variable("AWS_CA_BUNDLE") ?? ""
        proxies = ProxySettings(environment)
        profileWarnings = settings.warnings + chain.warnings
        wantsAcceleration = endpoints.isAccelerated
        self.environment = environment
        self.read = read
    }

    /// Which settings are ignored for a bucket, and why.
    package func warnings(for bucket: String) -> [String] {
        let warnings = proxies.warnings + profileWarnings
        guard wantsAcceleration, endpoint.acceleratedHost == nil || bucket.contains(".") else {
            return warnings
        }
        return warnings + [
            "use_accelerate_endpoint is ignored with a custom endpoint, and for a bucket with a dot in its name"
        ]
    }

    /// Reloads the credentials, to pick up a key that was rotated in the shared files.
    ///
    /// - Throws: if the endpoint, region or source of credentials has changed. A file that is being rewritten must not
    ///   select another identity, and a key for another server must not be used with this one.
    package func reloadedSource() throws(ConfigurationError) -> CredentialSource {
        guard source.usesProfileKey else { return source }
        let fresh = try BucketAccess(environment, for: "the bucket", read: read)
        guard fresh.source.isSameExceptForKey(as: source), fresh.endpoint == endpoint,
            fresh.region == region
        else {
            throw .conflict(
                text: """
                    the AWS profile's endpoint, region or source of credentials has changed, which needs a restart
                    """)
        }
        return fresh.source
    }
}
