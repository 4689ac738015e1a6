// AWSEndpoint.swift: the servers for S3 and STS, and how a bucket is addressed.
// Belongs here: configured endpoints, regions, partitions and their variants. Never here: reading settings
// (AWSSettings.swift), requests (Server/Backup/S3).
// Source: botocore's modules configprovider and args, its table of partitions, and its endpoint rules for S3 and STS.

internal import Etcd

package struct S3Endpoint: Equatable, Sendable {
    package let url: WebURL
    /// Whether a bucket's name goes into the host name where possible, rather than into the path.
    package let isVirtualHosted: Bool
    /// The host of S3 Transfer Acceleration, if that is enabled.
    var acceleratedHost: String?
    /// Whether the region alone leads to this endpoint.
    var isDefault = false

    /// A profile's setting; stored credentials, which have no profile, pass it among the variables.
    package static let styleSetting = "s3.addressing_style"

    /// The endpoint URL and the addressing style that reach a bucket in the same way; nil if none are needed.
    package func settings(for bucket: String) -> (url: String, style: String)? {
        guard !isDefault else { return nil }
        guard address(of: bucket).host != url.host else { return ("\(url)", "path") }
        return (acceleratedHost.map { "https://\($0)" } ?? "\(url)", "virtual")
    }

    /// The host that serves a bucket, and the bucket's path there, without a final slash.
    package func address(of bucket: String) -> (host: String, path: String) {
        let labels = bucket.split(separator: ".", omittingEmptySubsequences: false)
        let isHostName = labels.allSatisfy { !$0.isEmpty && $0.first != "-" && $0.last != "-" }
        let isAddress = url.host.contains(":") || url.host.allSatisfy { $0.isNumber || $0 == "." }
        // A wildcard certificate covers only one label.
        guard isVirtualHosted, isHostName, !isAddress, labels.count == 1 || !url.isSecure else {
            return (url.host, "\(url.path)/\(bucket)")
        }
        return ("\(bucket).\(acceleratedHost ?? url.host)", url.path)
    }
}

/// Resolves the region and the endpoints.
struct AWSEndpoints {
    /// The region for which requests are signed.
    let region: String
    private let isFIPS: Bool
    private let settings: AWSSettings

    /// The region prefix, domain and dual-stack domain of each partition other than the standard one.
    private static let partitions = [
        ("cn-", "amazonaws.com.cn", "api.amazonwebservices.com.cn"),
        ("eusc-", "amazonaws.eu", "api.amazonwebservices.eu"),
        ("us-iso-", "c2s.ic.gov", "api.aws.ic.gov"),
        ("us-isob-", "sc2s.sgov.gov", "api.aws.scloud"),
        ("eu-isoe-", "cloud.adc-e.uk", "api.cloud-aws.adc-e.uk"),
        ("us-isof-", "csp.hci.ic.gov", "api.aws.hci.ic.gov"),
    ]

    init(_ settings: AWSSettings) throws(ConfigurationError) {
        self.settings = settings
        let given = settings.value("AWS_REGION", "AWS_DEFAULT_REGION", or: "region")
        let text = given?.text ?? "us-east-1"
        // S3-compatible stores use other region names, so check only that the name is valid in a header.
        guard text.utf8.allSatisfy({ $0 > 0x20 && $0 < 0x7f }) else {
            throw .conflict(text: "\(given?.name ?? "") is not a region such as us-east-1")
        }
        let plain = text.replacing("fips-", with: "").replacing("-fips", with: "")
        region = plain == "aws-global" ? "us-east-1" : plain
        isFIPS = plain != text || settings.isOn("use_fips_endpoint")
    }

    var isAccelerated: Bool { isOnForS3("use_accelerate_endpoint") }

    func s3() throws(ConfigurationError) -> S3Endpoint {
        let profile = settings.profile
        guard profile["s3"] == nil else {
            throw profile.error("the settings of s3 belong on indented lines below \"s3 =\"")
        }
        let style =
            settings.value(S3Endpoint.styleSetting, or: S3Endpoint.styleSetting)?.text ?? "auto"
        guard ["auto", "virtual", "path"].contains(style) else {
            throw profile.error("addressing_style must be auto, virtual or path")
        }
        if let url = try configured("s3") {
            let isAccelerator =
                url.host.hasPrefix("s3-accelerate.") && url.host.hasSuffix(".amazonaws.com")
            return S3Endpoint(
                url: url, isVirtualHosted: style == "virtual" || isAccelerator && style == "auto")
        }
        let isChina = region.hasPrefix("cn-")
        guard !(isFIPS && isChina) else {
            throw .conflict(
                text: "use_fips_endpoint is set, but S3 in \(region) has no FIPS endpoint")
        }
        let isDualStack =
            settings.isOn("use_dualstack_endpoint") || isOnForS3("use_dualstack_endpoint")
        let stack = isDualStack ? ".dualstack" : ""
        let url = try amazon("s3\(isFIPS ? "-fips" : "")\(stack).\(region).\(domains.plain)")
        guard isAccelerated else {
            return S3Endpoint(
                url: url, isVirtualHosted: style != "path",
                isDefault: style != "path" && !isFIPS && !isDualStack)
        }
        guard !isFIPS, !isChina else {
            throw profile.error("use_accelerate_endpoint works neither with FIPS nor in China")
        }
        return S3Endpoint(
            url: url, isVirtualHosted: true,
            acceleratedHost: "s3-accelerate\(stack).\(domains.plain)")
    }

    func sts() throws(ConfigurationError) -> WebURL {
        if let url = try configured("sts") { return url }
        let isDualStack = settings.isOn("use_dualstack_endpoint")
        // GovCloud's ordinary endpoints are its FIPS endpoints.
        let hasSuffix = isFIPS && (isDualStack || !region.hasPrefix("us-gov-"))
        let domain = isDualStack ? domains.dualStack : domains.plain
        return try amazon("sts\(hasSuffix ? "-fips" : "").\(region).\(domain)")
    }

    private func isOnForS3(_ setting: String) -> Bool {
        settings.profile["s3.\(setting)"]?.lowercased() == "true"
    }

    private var domains: (plain: String, dualStack: String) {
        Self.partitions.first { region.hasPrefix($0.0) }.map { ($0.1, $0.2) }
            ?? ("amazonaws.com", "api.aws")
    }

    private func amazon(_ host: String) throws(ConfigurationError) -> WebURL {
        guard region.allSatisfy({ $0.isLetter || $0.isNumber || $0 == "-" }), !region.isEmpty,
            !region.hasPrefix("aws-")
        else {
            throw .conflict(
                text: "AWS_REGION or the profile's region is not a region such as us-east-1")
        }
        return try AWSSettings.Value(text: "https://\(host)", name: "the region's endpoint").url()
    }

    /// The endpoint that the variables or the profile give a service; nil for Amazon's.
    private func configured(_ service: String) throws(ConfigurationError) -> WebURL? {
        guard !settings.isOn("ignore_configured_endpoint_urls") else { return nil }
        if let given = settings.value(
            "AWS_ENDPOINT_URL_\(service.uppercased())", "AWS_ENDPOINT_URL")
        {
            return try given.url()
        }
        let profile = settings.profile
        var services: [String: String] = [:]
        if let name = profile["services"] {
            services = try settings.config.section([["services", name]]) ?? [:]
            guard !services.isEmpty else {
                throw profile.error("\(settings.config.path) has no section [services \(name)]")
            }
            if let text = services["\(service).endpoint_url"], !text.isEmpty {
                return try AWSSettings.Value(
                    text: text, name: "endpoint_url of \(service) in [services \(name)]"
                ).url()
            }
        }
        if let given = settings.value(or: "endpoint_url") { return try given.url() }
        // botocore ignores these misplaced settings, but the operator clearly did not mean requests to go to Amazon.
        let misplaced = [
            profile["\(service).endpoint_url"], profile["\(service)api.endpoint_url"],
            services["endpoint_url"], services[service],
        ]
        guard misplaced.allSatisfy({ ($0 ?? "").isEmpty }) else {
            throw profile.error(
                """
                endpoint_url is misplaced. Put it directly into the profile, without indentation, or on an \
                indented line below "\(service) =" in a [services] section
                """)
        }
        return nil
    }
}
