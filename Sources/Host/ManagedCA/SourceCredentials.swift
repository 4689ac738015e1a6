// SourceCredentials.swift: the certificate and the login with which all members reach a standby's source.
// Belongs here: their stored form, and their files. Never here: when they change (ConfigKeeper+Source.swift).
//
//   source-ca.pem   source.pem   the CAs, and the certificate with its key, of the credentials in use
//   source.config   the `SourceConfig` from `martlet cluster create`, until the new cluster has recorded it

package import Etcd
package import Offline
package import Settings
internal import Transport

package struct SourceCredentials: FieldMessage {
    /// Keeps the ID, which is not secret, from confirming a guess of the password.
    private var salt = ""
    /// In PEM.
    private var authorities = ""
    private var keyPair = ""
    private var skipsVerification = false
    private var user = ""
    private var password = ""

    private static let prefix = "source "
    /// It must fit into a request.
    private static let fileBytesMax = 300 << 10

    package static var empty: Self { Self() }

    package var text: String { Self.prefix + Base64.text(encoded()) }

    package mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure)
    {
        try fields.field(1, &salt)
        try fields.field(2, &authorities)
        try fields.field(3, &keyPair)
        try fields.field(4, &skipsVerification)
        try fields.field(5, &user)
        try fields.field(6, &password)
    }
}

extension SourceCredentials {
    /// Reads the files that the settings name.
    package init(_ settings: StandbySettings) throws(CommandError) {
        func certificates(in path: String) throws(CommandError) -> String {
            guard !path.isEmpty else { return "" }
            let text = try refusingOnError { try Certificate.all(in: path) }.map(\.pem).joined()
            guard text.utf8.count <= Self.fileBytesMax else {
                throw .refused("\(path) has over 300 KiB of certificates: keep only the source's")
            }
            return text
        }
        salt = SHA256.text((0..<16).map { _ in .random(in: 0...255) })
        authorities = try certificates(in: settings.caFile)
        if !settings.certFile.isEmpty {
            try refusingOnError { try settings.tls.check() }
            let key = try refusingOnError { try PrivateKey(in: settings.keyFile) }
            keyPair = try certificates(in: settings.certFile) + key.pem
        }
        skipsVerification = settings.skipsVerification
        user = settings.user
        password = settings.password
    }

    init?(text: String) {
        guard text.hasPrefix(Self.prefix),
            let bytes = Base64.decode(Array(text.utf8.dropFirst(Self.prefix.utf8.count)))
        else { return nil }
        self.init(valid: bytes)
    }

    /// Writes the files that TLS needs, and puts these credentials in place of those in the settings.
    package func apply(to settings: inout StandbySettings, in folder: CAFolder) throws(CommandError)
    {
        func file(_ name: String, _ text: String) throws(CommandError) -> String {
            if text.isEmpty { try folder.remove(name) } else { try folder.write(name, text) }
            return text.isEmpty ? "" : "\(folder.path)/\(name)"
        }
        settings.caFile = try file("source-ca.pem", authorities)
        settings.certFile = try file("source.pem", keyPair)
        settings.keyFile = settings.certFile
        settings.skipsVerification = skipsVerification
        settings.user = user
        settings.password = password
    }
}

extension CAFolder {
    private static let initialSourceName = "source.config"

    /// Nil if this member lacks them.
    package func sourceCredentials(_ id: String) throws(CommandError) -> SourceCredentials? {
        try credentialsFile(id).flatMap { SourceCredentials(text: $0.text) }
    }

    /// Nil unless the cluster is to begin as a standby.
    package func initialSource() throws(CommandError) -> SourceConfig? {
        let stored = try bytes(Self.initialSourceName)
        guard !stored.isEmpty else { return nil }
        guard let source = SourceConfig(valid: stored), source.isOn == true else {
            throw .refused("\(path)/\(Self.initialSourceName) is corrupt")
        }
        return source
    }

    package func store(initialSource source: SourceConfig?) throws(CommandError) {
        guard let source else { return try remove(Self.initialSourceName) }
        try write(Self.initialSourceName, source.encoded())
    }
}
