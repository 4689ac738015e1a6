// BucketAccess+Keys.swift: fetches an access key from where the environment says.
// Belongs here: STS, the container and instance endpoints, and their responses. Never here: choosing the source
// (Settings), caching (S3Credentials.swift). No message quotes a response, which may hold a key.
// Source: AWS SDKs and Tools Reference Guide, "Standardized credential providers".

internal import Etcd
internal import Machine
internal import Offline
internal import Settings
internal import Transport

extension BucketAccess {
    func fetchKey(stopping: StopSignal) throws(S3Fault) -> AccessKey {
        switch source {
        case .key(let key): return key
        case .webIdentity(let role, let tokenFile, let session, let service):
            let form = S3Signature.encoded([
                ("Action", "AssumeRoleWithWebIdentity"), ("Version", "2011-06-15"),
                ("RoleArn", role),
                ("RoleSessionName", session), ("WebIdentityToken", try token(in: tokenFile)),
            ])
            let body = try ask(
                service, "POST", "/", [("content-type", "application/x-www-form-urlencoded")],
                body: form, isProxied: true, stopping)
            return try key(from: "\(service)", token: "SessionToken") {
                S3Bucket.element($0, of: body)
            }
        case .container(let url, let given, let tokenFile):
            let token = tokenFile.isEmpty ? given : try token(in: tokenFile)
            let headers = token.isEmpty ? [] : [("authorization", token)]
            let body = try ask(url, "GET", url.path.isEmpty ? "/" : "", headers, stopping)
            return try key(inJSON: body, from: "\(url.host)", token: "Token")
        case .instance(let url): return try instanceKey(at: url, stopping)
        case .process(let command):
            let output = try CredentialProcess.run(command, stopping: stopping)
            return try key(inJSON: output, from: "credential_process", token: "SessionToken")
        }
    }

    /// The key of the instance's role, by IMDSv2.
    private func instanceKey(at url: WebURL, _ stopping: StopSignal) throws(S3Fault) -> AccessKey {
        let lifetime = [("x-aws-ec2-metadata-token-ttl-seconds", "60")]
        let session = try ask(url, "PUT", "/latest/api/token", lifetime, stopping)
        let headers = [("x-aws-ec2-metadata-token", Self.firstLine(of: session))]
        let path = "/latest/meta-data/iam/security-credentials/"
        let role = Self.firstLine(of: try ask(url, "GET", path, headers, stopping))
        let body = try ask(
            url, "GET", path + S3Signature.encoded(role, sparing: "+=,@"), headers, stopping)
        return try key(inJSON: body, from: "\(url)", token: "Token")
    }

    private static func firstLine(of bytes: [UInt8]) -> String {
        String(decoding: bytes.prefix { $0 >= 0x20 && $0 < 0x7f }, as: UTF8.self)
    }

    /// Read for each use, because the kubelet rotates it.
    private func token(in path: String) throws(S3Fault) -> String {
        do throws(OfflineError) {
            return Self.firstLine(of: try InputFile.contents(of: path, bytesMax: 1 << 16))
        } catch {
            throw .credentials("\(error)")
        }
    }

    private func ask(
        _ url: WebURL, _ method: String, _ path: String, _ headers: [(String, String)],
        body: String = "", isProxied: Bool = false, _ stopping: StopSignal
    ) throws(S3Fault) -> [UInt8] {
        let answer: HTTPClient.Answer
        do throws(ClientError) {
            answer = try HTTPClient.ask(
                target(url), method, url.path + path, headers: headers, body: Array(body.utf8),
                through: isProxied ? proxyTarget(for: target(url)) : nil, waits: 2
            ) { !stopping.wasGiven }
        } catch {
            throw stopping.wasGiven ? .stopped : .credentials("\(error)")
        }
        guard answer.status == 200 else {
            let code = S3Bucket.element("Code", of: answer.body).map { ": \($0.prefix(100))" }
            throw .credentials(
                "\(url.host):\(url.port) returned status \(answer.status)\(code ?? "")")
        }
        return answer.body
    }

    private func key(inJSON bytes: [UInt8], from origin: String, token: String) throws(S3Fault)
        -> AccessKey
    {
        let value: JSONValue
        do throws(JSONError) {
            value = try JSONValue(bytes)
        } catch {
            throw .credentials("\(origin) did not return JSON")
        }
        return try key(from: origin, token: token) { value[$0]?.text }
    }

    private func key(
        from origin: String, token: String, field: (String) -> String?
    ) throws(S3Fault) -> AccessKey {
        var key = AccessKey(
            id: field("AccessKeyId") ?? "", secret: field("SecretAccessKey") ?? "",
            sessionToken: field(token) ?? "")
        // They go into headers.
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
