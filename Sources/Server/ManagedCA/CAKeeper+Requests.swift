// CAKeeper+Requests.swift: the part of a client's request to a managed CA that needs a key or a clock.
// Belongs here: signing, and storing new keys. Never here: who may ask (CAService.swift).
// The request for the leader is built from nothing, so a client can set no field that the leader trusts.

internal import Etcd
internal import Host
internal import Machine
internal import Member
internal import Offline
internal import Services
internal import Settings
internal import Synchronization
internal import Transport

extension CAKeeper: CASigner {
    /// How much earlier a client's certificate begins, for clocks that are off by a time zone.
    private static let backdatedSeconds: Int64 = 86_400

    func prepare(_ given: CARequest) -> CARequest {
        var request = CARequest.with {
            $0.action = given.action
            $0.name = given.name
            $0.hasNewKeys = given.hasNewKeys
            $0.now = WallClock.secondsSince1970
        }
        let record = view.withLock { $0.record }
        do throws(CommandError) {
            switch given.action {
            case .read, .revokeToken, .lockOut, .replaceKeys, .confirmClients, .confirmWiped: break
            case .withdraw: request.seconds = given.seconds
            case .confirmKeys: request.revocations = given.revocations
            case .createToken:
                request.token.digest = given.token.digest
                request.token.usesLeft = given.token.usesLeft
                request.seconds = given.seconds
            case .issue, .renew: try sign(given, into: &request, record)
            case .rotate where record.phase == .steady && !record.isEmpty:
                // The key is durable before any member can come to depend on it.
                let ca = try ManagedCA()
                request.authority = ca.authority
                try withFolder { () throws(CommandError) in
                    try folder.add(keys: ca.key.pem, among: [ca.authority.pin])
                }
            case .rotate: break
            case .seed: request.record = try adopt(given, record)
            default: throw .refused("this release does not know the request")
            }
        } catch {
            request.refusal = "\(error)"
        }
        return request
    }

    private func sign(_ given: CARequest, into request: inout CARequest, _ record: CARecord)
        throws(CommandError)
    {
        let isNew = given.action == .issue
        // A member may not have seen the newest clients yet; the leader decides whether they can renew.
        let seconds =
            isNew
            ? given.seconds
            : record.clients.first { $0.name == given.name }?.lifetimeSeconds ?? 0
        if isNew {
            guard ManagedCA.isValid(name: given.name) else {
                throw .refused(
                    "\"root\" is reserved, and a name has only letters, digits, dashes, dots and underscores"
                )
            }
            guard (60...10 * ManagedCA.lifetimeSeconds).contains(seconds) else {
                throw .refused("a certificate lasts from a minute to ten years")
            }
            request.prefix = given.prefix
            request.grant = given.grant
            if !given.prefix.isEmpty { request.passwordHash = given.passwordHash }
        }
        guard let key = PublicKey(signingRequest: given.signingRequest.array) else {
            throw .refused("the signing request is not valid, or its key is not on the curve P-256")
        }
        let ca = try ManagedCA(record.clientIssuer, in: folder)
        let certificate = try ca.sign(
            CertificateRequest(
                commonName: given.name, purpose: .client,
                notBefore: request.now - Self.backdatedSeconds,
                notAfter: request.now + seconds), for: key)
        request.certificate = certificate.pem
        request.client = .with {
            $0.name = given.name
            $0.pin = key.pin
            $0.issuer = ca.certificate.pin
            $0.expires = certificate.notAfter
            $0.lifetimeSeconds = seconds
            // A client that lies about this locks only itself out.
            $0.stored = isNew ? $0.issuer : String(given.client.stored.prefix(key.pin.count))
        }
    }

    /// Stores the key of the CA that has signed this member's certificate, and returns the first record.
    private func adopt(_ given: CARequest, _ present: CARecord) throws(CommandError) -> CARecord {
        let own = readableCertificates(in: folder.certificateFile(of: .member)).first
        guard let key = PrivateKey.all(pem: given.privateKey).first,
            let certificate = readableCertificates(in: folder.caFile).first(where: {
                $0.belongs(to: key)
            }),
            own?.isSigned(by: certificate) == true
        else {
            throw .refused("this is not the key of the CA that has signed the member's certificate")
        }
        guard present.isEmpty else { return present }
        guard given.record.clients.count <= CARecord.clientsMax else {
            throw .refused("a managed CA has at most \(CARecord.clientsMax) clients")
        }
        let authority = try ManagedCA(extending: (certificate, key)).authority
        try withFolder { () throws(CommandError) in
            try folder.add(keys: key.pem, among: [authority.pin])
        }
        return .with {
            $0.generation = 1
            $0.authorities = [authority]
            $0.hosts = given.record.hosts
            $0.clients = given.record.clients
            $0.sharedHosts = given.record.sharedHosts
        }
    }
}
