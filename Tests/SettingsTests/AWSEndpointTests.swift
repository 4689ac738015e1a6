// AWSEndpointTests.swift: which of Amazon's hosts the settings choose.
// Belongs here: regions, partitions, variants and addressing; nothing connects. Never here: profiles against
// servers (test_backup_profiles.py).
// Source: the URLs that botocore 1.45 resolves for the same settings.

import Testing

@testable import Settings

@Suite struct AWSEndpointTests {
    private static let fips = "use_fips_endpoint = true\n"
    private static let dualStack = "use_dualstack_endpoint = True\n"
    private static let accelerate = "s3 =\n  use_accelerate_endpoint = true\n"
    private static let virtual = "s3 =\n  addressing_style = virtual\n"

    private func endpoints(_ region: String, _ profile: String) throws -> AWSEndpoints {
        let settings = try AWSSettings(["HOME": "/h", "AWS_REGION": region]) {
            $0 == "/h/.aws/config" ? "[default]\n\(profile)" : nil
        }
        return try AWSEndpoints(settings)
    }

    private func s3(_ region: String, _ profile: String = "", bucket: String = "b") throws -> String
    {
        let address = try endpoints(region, profile).s3().address(of: bucket)
        return address.host + address.path
    }

    private func sts(_ region: String, _ profile: String = "") throws -> String {
        try endpoints(region, profile).sts().host
    }

    @Test(
        "endpoints: each partition has its domain",
        arguments: [
            ("eu-west-1", "amazonaws.com"), ("us-gov-west-1", "amazonaws.com"),
            ("cn-north-1", "amazonaws.com.cn"), ("eusc-de-east-1", "amazonaws.eu"),
            ("us-iso-east-1", "c2s.ic.gov"), ("us-isob-east-1", "sc2s.sgov.gov"),
            ("eu-isoe-west-1", "cloud.adc-e.uk"), ("us-isof-south-1", "csp.hci.ic.gov"),
        ])
    func partitions(region: String, domain: String) throws {
        #expect(try s3(region) == "b.s3.\(region).\(domain)")
        #expect(try sts(region) == "sts.\(region).\(domain)")
    }

    @Test("endpoints: FIPS, dual stack and acceleration")
    func variants() throws {
        let fips = Self.fips
        let dualStack = Self.dualStack
        let accelerate = Self.accelerate
        #expect(try s3("us-east-2", fips) == "b.s3-fips.us-east-2.amazonaws.com")
        #expect(try s3("fips-us-east-2") == "b.s3-fips.us-east-2.amazonaws.com")
        #expect(
            try s3("us-east-2", fips + dualStack) == "b.s3-fips.dualstack.us-east-2.amazonaws.com")
        #expect(
            try s3("cn-north-1", "s3 =\n  \(dualStack)")
                == "b.s3.dualstack.cn-north-1.amazonaws.com.cn")
        #expect(try s3("eu-west-1", accelerate) == "b.s3-accelerate.amazonaws.com")
        #expect(
            try s3("eu-west-1", dualStack + accelerate) == "b.s3-accelerate.dualstack.amazonaws.com"
        )
        #expect(try sts("us-east-2", fips) == "sts-fips.us-east-2.amazonaws.com")
        #expect(try sts("us-gov-west-1", fips) == "sts.us-gov-west-1.amazonaws.com")
        #expect(try sts("us-gov-west-1", fips + dualStack) == "sts-fips.us-gov-west-1.api.aws")
        #expect(try sts("cn-north-1", dualStack) == "sts.cn-north-1.api.amazonwebservices.com.cn")
        #expect(try endpoints("aws-global", "").region == "us-east-1")
    }

    @Test("endpoints: what Amazon does not have is refused")
    func refused() {
        for (region, profile) in [
            ("cn-north-1", Self.fips), ("cn-north-1", Self.accelerate),
            ("us-east-1", Self.fips + Self.accelerate), ("example.com/", ""), ("aws-cn-global", ""),
        ] {
            #expect(throws: ConfigurationError.self, "\(region)") { try s3(region, profile) }
        }
    }

    @Test("endpoints: a bucket is named in the host only where that can work")
    func addressing() throws {
        let plain = "endpoint_url = http://store/x\n"
        let secure = "endpoint_url = https://store\n"
        #expect(try s3("eu-west-1", bucket: "a.b") == "s3.eu-west-1.amazonaws.com/a.b")
        #expect(
            try s3("eu-west-1", "s3 =\n addressing_style = path") == "s3.eu-west-1.amazonaws.com/b")
        #expect(try s3("my_zone", plain + Self.fips) == "store/x/b")
        #expect(try s3("auto", plain + Self.virtual, bucket: "a.b") == "a.b.store/x")
        #expect(try s3("auto", secure + Self.virtual, bucket: "a.b") == "store/a.b")
    }

    @Test("endpoints: configured ones can be switched off")
    func ignored() throws {
        let profile = "endpoint_url = https://store\nignore_configured_endpoint_urls = true\n"
        #expect(try s3("eu-west-1", profile) == "b.s3.eu-west-1.amazonaws.com")
        #expect(try sts("eu-west-1", profile) == "sts.eu-west-1.amazonaws.com")
    }
}
