// SecretFiles.swift: the recovery keys and credentials that a member keeps for its cluster.
// Belongs here: their names and contents. Never here: when they change (ConfigKeeper.swift).
//
//   backup.key      every recovery key, as a file of age identities
//   bucket-ID       credentials: AWS variables, and the bucket's CAs; ID is the file's digest
//   source-ID       the same for a standby's source (SourceCredentials.swift)
//   backup.config   a `SettingsCopy`, for commands on this host, and for a restore to a time with older settings

package import Backup
package import Etcd
internal import Machine
package import Offline
internal import Settings
internal import Storage

extension CAFolder {
    private static let credentialsPrefixes = ["bucket-", "source-"]

    package func recoveryKeys() throws(CommandError) -> [RecoveryKey] {
        try bytes("backup.key").isEmpty ? [] : try RecoveryKey.all(inFile: "\(path)/backup.key")
    }

    package func backupConfig() throws(CommandError) -> SettingsCopy {
        SettingsCopy(valid: try bytes("backup.config")) ?? .empty
    }

    package func store(_ config: SettingsCopy) throws(CommandError) {
        if try config != backupConfig() { try write("backup.config", config.encoded()) }
    }

    /// Adds secrets; no key is ever removed, because retained backups may need it.
    package func add(_ secrets: BackupSecrets) throws(CommandError) {
        if !secrets.keys.isEmpty {
            let keys = try RecoveryKey.all(in: secrets.keys, from: "the request")
            try write("backup.key", try recoveryKeys().adding(keys).text)
        }
        for text in secrets.credentials {
            let prefix = Self.credentialsPrefixes[SourceCredentials(text: text) == nil ? 0 : 1]
            try write(prefix + BucketCredentials.id(of: text), text)
        }
    }

    /// Nil if this member lacks them.
    package func credentials(_ id: String) throws(CommandError) -> BucketCredentials? {
        try credentialsFile(id).map { BucketCredentials(text: $0.text, file: $0.path) }
    }

    /// The file of a bucket's or a source's credentials; nil if this member lacks them.
    package func credentialsFile(_ id: String) throws(CommandError) -> (text: String, path: String)?
    {
        guard id.utf8.count == 32, id.allSatisfy(\.isHexDigit) else { return nil }
        for name in Self.credentialsPrefixes.map({ $0 + id }) {
            let text = String(decoding: try bytes(name), as: UTF8.self)
            if BucketCredentials.id(of: text) == id { return (text, "\(path)/\(name)") }
        }
        return nil
    }

    /// The texts of all stored credentials, by ID.
    package func storedCredentials() throws(CommandError) -> [String: String] {
        guard InputFile.isDirectory(path) else { return [:] }
        var texts: [String: String] = [:]
        for name in try refusingOnError({ try PosixDisk().list(path) }) {
            guard let id = name.splitOnce(at: "-").1 else { continue }
            texts[id] = try credentialsFile(id)?.text
        }
        return texts
    }

    package func removeCredentials(_ id: String) throws(CommandError) {
        for prefix in Self.credentialsPrefixes { try remove(prefix + id) }
    }
}

/// A static access key, with the endpoint that it is for.
package struct BucketCredentials {
    package let text: String
    fileprivate var file = ""

    package static func id(of text: String) -> String {
        SHA256.text(Array(SHA256.of(Array(text.utf8)).prefix(16)))
    }

    /// The variables of this process, with these in place of its AWS settings.
    package var environment: [String: String] {
        var variables = ProcessArguments.environment.filter { !$0.key.hasPrefix("AWS_") }
        variables["AWS_CONFIG_FILE"] = "/dev/null"
        variables["AWS_SHARED_CREDENTIALS_FILE"] = "/dev/null"
        for line in text.split(separator: "\n") {
            let (name, value) = String(line).splitOnce(at: "=")
            if Self.names.contains(name) { variables[name] = value }
        }
        // A reader of certificates skips the other lines.
        if text.contains("-----BEGIN") { variables["AWS_CA_BUNDLE"] = file }
        return variables
    }

    private static let names = [
        "AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AWS_REGION", "AWS_ENDPOINT_URL",
        S3Endpoint.styleSetting,
    ]
}

extension BucketCredentials {
    /// One must fit into a request, and three into a peer's response.
    private static let bundleBytesMax = 300 << 10

    /// How this process reaches a bucket; nil unless that is by a key which does not expire.
    package init?(ofShellFor place: String) throws(CommandError) {
        let location = try refusingOnError { try BucketLocation(place) }
        let access = try ArchiveLocation.access(ProcessArguments.environment, for: place)
        let key: AccessKey
        switch access.source {
        case .key(let found), .profileKey(let found): key = found
        default: return nil
        }
        guard key.sessionToken.isEmpty else { return nil }
        let endpoint = access.endpoint.settings(for: location.bucket)
        let values =
            [key.id, key.secret, access.region] + (endpoint.map { [$0.url, $0.style] } ?? [])
        let cas =
            access.trustedCAFile.isEmpty
            ? [] : try InputFile.contents(of: access.trustedCAFile, bytesMax: Self.bundleBytesMax)
        // The random line keeps the ID, which is not secret, from confirming a guess of the key.
        let salt = SHA256.text((0..<16).map { _ in .random(in: 0...255) })
        text =
            "# \(salt)\n" + zip(Self.names, values).map { "\($0)=\($1)\n" }.joined()
            + String(decoding: cas, as: UTF8.self)
    }
}
