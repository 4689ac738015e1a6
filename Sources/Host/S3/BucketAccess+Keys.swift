// BucketAccess+Keys.swift: fetches an access key from the credential source that the environment selects.
// Belongs here: STS, the container and instance endpoints, and their responses. Never here: choosing the source
// (Settings), caching (S3Credentials.swift). Errors never quote a response, which may contain a key.
// Source: AWS SDKs and Tools Reference Guide, "Standardized credential providers".

internal import Backup
internal import Etcd
internal import Machine
internal import Offline
internal import Settings
internal import Transport

extension BucketAccess {
    private static let process = "credential_process"

    func fetchKey(from source: CredentialSource, stopping: StopSignal) throws(S3Error) -> AccessKey
    {
        switch source {
        case .key(let key), .profileKey(let key): return key
        case .role(let role, let signer):
            var fields = [("Action", "AssumeRole")]
            if let id = role.externalID { fields.append(("ExternalId", id)) }
            if let seconds = role.durationSeconds {
                fields.append(("DurationSeconds", "\(seconds)"))
            }
            let key = try fetchKey(from: signer, stopping: stopping)
            return try assume(role, fields, signedWith: key, stopping)
        case .webIdentity(let role, let tokenFile):
            let fields = [
                ("Action", "AssumeRoleWithWebIdentity"),
                ("WebIdentityToken", try token(in: tokenFile)),
            ]
            return try assume(role, fields, signedWith: nil, stopping)
        case .container(let url, let path, let given, let tokenFile):
            let token = tokenFile.isEmpty ? given : try token(in: tokenFile)
            let headers = token.isEmpty ? [] : [("authorization", token)]
            let body = try sendRequest(url, "GET", path, headers, stopping)
            return try key(inJSON: body, from: "\(url.host)", token: "Token")
        case .instance(let url): return try instanceKey(at: url, stopping)
        case .process(let command):
            let output = try CredentialProcess.run(command, stopping: stopping)
            return try key(inJSON: output, from: Self.process, token: "SessionToken")
        }
    }

    private func assume(
        _ role: AssumedRole, _ fields: [(String, String)], signedWith signer: AccessKey?,
        _ stopping: StopSignal
    ) throws(S3Error) -> AccessKey {
        let common = [
            ("Version", "2011-06-15"), ("RoleArn", role.arn), ("RoleSessionName", role.session),
        ]
        let form = S3Signature.encoded(fields + common)
        var headers = [("content-type", "application/x-www-form-urlencoded")]
        if let signer {
            let now = WallTime.now().compact
            headers += [("host", target(role.service).hostHeader), ("x-amz-date", now)]
            if !signer.sessionToken.isEmpty {
                headers.append(("x-amz-security-token", signer.sessionToken))
            }
            // Services other than S3 sign the path encoded a second time.
            let request = S3Signature.Request(
                method: "POST", path: S3Signature.encoded("\(role.service.path)/", allowing: "/"),
                headers: headers, bodyDigest: SHA256.text(SHA256.of(Array(form.utf8))))
            let signature = S3Signature(
                keyID: signer.id, secret: signer.secret, region: region, service: "sts")
            headers.append(("authorization", signature.authorization(of: request, at: now)))
            headers.removeAll { $0.0 == "host" }
        }
        let body: [UInt8]
        do throws(S3Error) {
            body = try sendRequest(
                role.service, "POST", "/", headers, body: form, isSTS: true, stopping)
        } catch .credentials(let reason) {
            throw .credentials("cannot assume the role \(role.arn): \(reason)")
        }
        return try key(from: "\(role.service)", token: "SessionToken") {
            S3Bucket.element($0, of: body)
        }
    }

    /// The key of the instance's role, by IMDSv2.
    private func instanceKey(at url: WebURL, _ stopping: StopSignal) throws(S3Error) -> AccessKey {
        let lifetime = [("x-aws-ec2-metadata-token-ttl-seconds", "60")]
        let session = try sendRequest(url, "PUT", "/latest/api/token", lifetime, stopping)
        let headers = [("x-aws-ec2-metadata-token", Self.firstLine(of: session))]
        let path = "/latest/meta-data/iam/security-credentials/"
        let role = Self.firstLine(of: try sendRequest(url, "GET", path, headers, stopping))
        let body = try sendRequest(
            url, "GET", path + S3Signature.encoded(role, allowing: "+=,@"), headers, stopping)
        return try key(inJSON: body, from: "\(url)", token: "Token")
    }

    private static func firstLine(of bytes: [UInt8]) -> String {
        String(decoding: bytes.prefix { $0 >= 0x20 && $0 < 0x7f }, as: UTF8.self)
    }

    /// Reads a token file; not cached, because the kubelet rotates the token.
    private func token(in path: String) throws(S3Error) -> String {
        do throws(CommandError) {
            return Self.firstLine(of: try InputFile.contents(of: path, bytesMax: 1 << 16))
        } catch {
            throw .credentials("\(error)")
        }
    }

    private func sendRequest(
        _ url: WebURL, _ method: String, _ path: String, _ headers: [(String, String)],
        body: String = "", isSTS: Bool = false, _ stopping: StopSignal
    ) throws(S3Error) -> [UInt8] {
        var server = target(url)
        if !isSTS { server.tls?.trustedCAFile = metadataCAFile }
        let response: HTTPClient.Response
        do throws(ClientError) {
            response = try HTTPClient.request(
                server, method, url.path + path, headers: headers, body: Array(body.utf8),
                through: isSTS ? proxyTarget(for: server) : nil, timeoutsMax: 2
            ) { !stopping.isTriggered }
        } catch {
            throw stopping.isTriggered ? .stopped : .credentials("\(error)")
        }
        guard response.status == 200 else {
            let code = S3Bucket.element("Code", of: response.body).map { ": \($0.prefix(100))" }
            throw .credentials(
                "\(url.host):\(url.port) returned status \(response.status)\(code ?? "")")
        }
        return response.body
    }

    private func key(inJSON bytes: [UInt8], from origin: String, token: String) throws(S3Error)
        -> AccessKey
    {
        let value: JSONValue
        do throws(JSONError) {
            value = try JSONValue(bytes)
        } catch {
            throw .credentials("\(origin) did not return JSON")
        }
        if case .number(let version)? = value["Version"], version != "1", origin == Self.process {
            throw .credentials("\(origin) returned a Version other than 1")
        }
        return try key(from: origin, token: token) { value[$0]?.text }
    }

    private func key(
        from origin: String, token: String, field: (String) -> String?
    ) throws(S3Error) -> AccessKey {
        var key = AccessKey(
            id: field("AccessKeyId") ?? "", secret: field("SecretAccessKey") ?? "",
            sessionToken: field(token) ?? "")
        // The key ID and the session token are sent in HTTP headers.
        let isPrintable = (key.id + key.sessionToken).utf8.allSatisfy { $0 > 0x20 && $0 < 0x7f }
        guard !key.id.isEmpty, !key.secret.isEmpty, isPrintable else {
            throw .credentials("\(origin) returned no valid AccessKeyId and SecretAccessKey")
        }
        guard let expiry = field("Expiration") else { return key }
        key.expiry = CivilTime.parse(expiry, now: WallClock.secondsSince1970)
        guard key.expiry != nil else {
            throw .credentials("\(origin) returned an invalid Expiration")
        }
        return key
    }

    func target(_ url: WebURL) -> ClientTarget {
        var tls = ClientTLS()
        tls.trustedCAFile = trustedCAFile
        return ClientTarget(host: url.host, port: url.port, tls: url.isSecure ? tls : nil)
    }

    /// The proxy for a server; nil to connect directly.
    func proxyTarget(for server: ClientTarget) -> ClientTarget? {
        proxies.proxy(for: server.host, port: server.port ?? 0, isSecure: server.tls != nil).map {
            var proxy = ClientTarget(host: $0.host, port: $0.port)
            proxy.proxyAuthorization = $0.authorization
            return proxy
        }
    }
}
