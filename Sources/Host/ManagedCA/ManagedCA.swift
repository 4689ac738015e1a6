// ManagedCA.swift: signs certificates with a managed CA, and decides when a member's own need renewal.
// Belongs here: validity periods. Never here: file names (CAFolder.swift), who may get a certificate (CAService.swift).
// Invariant: the validity of a member's new certificate includes that of the old one. Whatever its clock shows, a
// renewal therefore cannot replace a good certificate with a useless one.

package import Etcd
internal import Machine
package import Offline
internal import Settings
package import Transport

/// A CA with its key.
package struct ManagedCA {
    package let certificate: Certificate
    package let key: PrivateKey

    /// The start of the validity of CAs and of members' certificates: January 1, 2020.
    private static let epoch: Int64 = 1_577_836_800
    /// A clock that shows less than January 1, 2026 is certainly wrong.
    package static let earliestPlausibleTime: Int64 = 1_767_225_600
    /// How long a member's certificate lasts; it is renewed after half of that.
    package static let lifetimeSeconds: Int64 = 365 * 86_400

    /// Creates a CA for a century, since clients cannot be made to load a renewed one.
    ///
    /// - Parameter existing: a CA whose name and key are kept, so that its certificates stay valid.
    package init(extending existing: (certificate: Certificate, key: PrivateKey)? = nil)
        throws(CommandError)
    {
        let key = try refusingOnError { try existing?.key ?? PrivateKey() }
        let start = max(WallClock.secondsSince1970, Self.earliestPlausibleTime)
        // The name is unique because OpenSSL may pick the wrong one of two CAs with the same subject.
        let request = CertificateRequest(
            commonName: existing?.certificate.commonName
                ?? "martlet-ca-\(key.publicKey.pin.prefix(8))",
            purpose: .ca, notBefore: Self.epoch, notAfter: start + 100 * Self.lifetimeSeconds)
        self.key = key
        certificate = try refusingOnError { try request.issue(for: key) }
    }

    /// Loads one of a record's CAs.
    package init(_ authority: CARecord.Authority?, in folder: CAFolder) throws(CommandError) {
        guard let authority, let certificate = Certificate.all(pem: authority.pem).first else {
            throw .refused(
                "the cluster has no CA yet: run \"martlet ca adopt DIR\" on the output of \"martlet init\""
            )
        }
        guard let key = try folder.caKeys().first(where: certificate.belongs) else {
            throw .refused("\(folder.path) lacks the key of the CA, and no member has sent it yet")
        }
        self.certificate = certificate
        self.key = key
    }

    package var authority: CARecord.Authority {
        .with {
            $0.pin = certificate.pin
            $0.pem = certificate.pem
        }
    }

    package func sign(_ request: CertificateRequest, for subject: PublicKey) throws(CommandError)
        -> Certificate
    {
        try refusingOnError {
            try request.issue(for: subject, issuer: certificate, signedWith: key)
        }
    }

    /// Issues the certificate of a member or of its local administrator, unless the present one will do.
    ///
    /// - Returns: the certificate in the file, and whether it is new.
    fileprivate func renew(
        _ holder: CAFolder.Holder, name: String, hosts: [String], in folder: CAFolder, now: Int64
    ) throws(CommandError) -> (certificate: Certificate, isNew: Bool) {
        let key = try folder.key(of: holder)
        let name = holder == .admin ? CARecord.administrator : name
        // The certificate of a former key passes on its hosts, but one that was copied from another member does not.
        let old = readableCertificates(in: folder.certificateFile(of: holder)).first
            .flatMap { $0.belongs(to: key) || $0.commonName == name ? $0 : nil }
        let comment = holder == .member ? try folder.endorsements().text : ""
        if let old, old.belongs(to: key), old.isSigned(by: certificate),
            hosts.allSatisfy(old.isFor), comment.isEmpty || old.comment == comment,
            now < Self.renewalTime(of: old)
        {
            return (old, false)
        }
        let all = (old?.hosts ?? []) + hosts.filter { old?.isFor($0) != true }
        let end = max(now, Self.earliestPlausibleTime) + Self.lifetimeSeconds
        var request = CertificateRequest(
            commonName: name,
            purpose: holder == .admin ? .client : .member(hosts: Set(all).sorted()),
            notBefore: min(Self.epoch, old?.notBefore ?? .max),
            notAfter: max(end, old?.notAfter ?? 0))
        request.comment = comment
        let new = try sign(request, for: key.publicKey)
        try folder.write("\(holder.rawValue).pem", new.pem)
        return (new, true)
    }

    fileprivate static func renewalTime(of certificate: Certificate) -> Int64 {
        certificate.notAfter - lifetimeSeconds / 2
    }
}

extension CAFolder {
    /// Renews the certificates of the member and of its local administrator, if they need it.
    ///
    /// - Parameter hosts: the names and addresses that the member's certificate must cover, besides the shared ones.
    /// - Returns: the files that were replaced, and when the next renewal is due, in seconds since 1970.
    @discardableResult
    package func renew(name: String, hosts: [String]) throws(CommandError) -> (
        files: [String], next: Int64
    ) {
        let record = try record()
        let ca = try ManagedCA(record.memberIssuer, in: self)
        let hosts = hosts + record.sharedHosts
        var files = [String]()
        var next = Int64.max
        for holder in Holder.allCases {
            let (certificate, isNew) = try ca.renew(
                holder, name: name, hosts: holder == .member ? hosts : [], in: self,
                now: WallClock.secondsSince1970)
            if isNew { files.append(certificateFile(of: holder)) }
            next = min(next, ManagedCA.renewalTime(of: certificate))
        }
        return (files, next)
    }
}

extension ManagedCA {
    /// Whether a member or an application may have this common name.
    package static func isValid(name: String) -> Bool {
        DomainName.isValid(name) && !name.hasPrefix("-") && name.utf8.count <= 64
            && name.lowercased() != CARecord.administrator
    }
}
