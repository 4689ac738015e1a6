// BucketAccessTests.swift: which source of credentials and which proxy the variables choose.
// Belongs here: that choice, which makes no request. Never here: fetching (test_backup_credentials.py).

import Testing

@testable import Settings

@Suite struct BucketAccessTests {
    @Test("credentials: none is guessed, and no token goes to another host without TLS")
    func refused() {
        let endpoint = ["AWS_EC2_METADATA_SERVICE_ENDPOINT": "http://127.0.0.1:1"]
        for variables in [
            [:], ["AWS_WEB_IDENTITY_TOKEN_FILE": "/token"],
            endpoint.merging(["AWS_EC2_METADATA_DISABLED": "true"]) { $1 },
            endpoint.merging(["AWS_ACCESS_KEY_ID": "half"]) { $1 },
            ["AWS_CONTAINER_CREDENTIALS_FULL_URI": "http://elsewhere.example/key"],
        ] {
            #expect(throws: ConfigurationError.self, "\(variables)") { try BucketAccess(variables) }
        }
    }

    @Test("credentials: a profile is read from both files")
    func profile() throws {
        let files = [
            "/h/.aws/config":
                "\u{feff}[profile b]\r\nregion = eu-west-1\r\n[default]\r\nregion = x\r\n",
            "/h/.aws/credentials": "[b]\naws_access_key_id=id\n  aws_secret_access_key = s=\n",
        ]
        let access = try BucketAccess(["HOME": "/h", "AWS_PROFILE": "b"]) { files[$0] }
        var key = AccessKey(id: "id", secret: "s=", sessionToken: "")
        key.origin = "credentials b"
        #expect(access.source == .profileKey(key))
        #expect(access.region == "eu-west-1")
    }

    @Test("credentials: the addresses of the metadata services")
    func metadata() throws {
        let ecs = try BucketAccess(["AWS_CONTAINER_CREDENTIALS_RELATIVE_URI": "/v2/a/?b=c"])
        let host = try WebURL("http://169.254.170.2")
        #expect(ecs.source == .container(host, path: "/v2/a/?b=c", token: "", tokenFile: ""))
        let ec2 = try BucketAccess([
            "AWS_EC2_METADATA_DISABLED": "false", "AWS_EC2_METADATA_SERVICE_ENDPOINT_MODE": "IPv6",
        ])
        let address = try WebURL("http://[fd00:ec2::254]")
        #expect(ec2.source == .instance(address))
    }

    @Test("proxy: loopback and what NO_PROXY names are reached directly")
    func proxy() {
        let proxies = ProxySettings([
            "https_proxy": "proxy:3128", "NO_PROXY": ".svc, example.com,10.0.0.0/8,minio:9000",
        ])
        func isProxied(_ host: String) -> Bool {
            proxies.proxy(for: host, port: 9000, isSecure: true) != nil
        }
        let direct = [
            "a.svc", "example.com", "s3.Example.com", "10.1.2.3", "minio", "127.0.0.2", "::1",
        ]
        #expect(direct.filter(isProxied) == [])
        #expect(["notexample.com", "11.0.0.1", "s3.amazonaws.com"].filter { !isProxied($0) } == [])
        #expect(proxies.proxy(for: "plain", port: 80, isSecure: false) == nil)
        #expect(proxies.warnings == [])
    }

    @Test(
        "proxy: a variable that cannot be used is ignored, with a warning that has no password",
        arguments: ["socks5://u:secret@proxy:1080", "https://u:secret@proxy", "http://proxy:port"])
    func unusableProxy(text: String) {
        let proxies = ProxySettings(["HTTPS_PROXY": text])
        #expect(proxies.proxy(for: "s3.amazonaws.com", port: 443, isSecure: true) == nil)
        #expect(proxies.warnings.map { $0.hasPrefix("HTTPS_PROXY is ignored") } == [true])
        #expect(!proxies.warnings.joined().contains("secret"))
    }
}
