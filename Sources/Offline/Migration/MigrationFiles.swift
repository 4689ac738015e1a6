// MigrationFiles.swift: the files that an in-place migration creates in a store's folder.
// Belongs here: file names, write order and crash recovery. Never here: choosing whose database to use (MigrationVote),
// etcd's own files (EtcdFiles.swift).
//
//   DIR/takeover             what this member has promised, and later that it was migrated (MigrationState)
//   DIR/takeover-DIGEST.db   the database to continue with; ….part while it is being fetched
//   DIR/member.v2            marks that etcd's files were checked for API v2 keys
//
// Until the file `identity` exists, a restart resumes from the state in `takeover`. After that the store is Martlet's,
// and a restart only cleans up.

internal import Etcd
package import Member
package import Raft
package import Storage

/// The files of an in-place migration.
///
/// Confined to one thread, except for `chunk`.
package struct MigrationFiles: Sendable {
    private let directory: DataDirectory
    package var path: String { directory.path }
    private var disk: any Disk { directory.disk }

    private static let stateBytesMax: UInt64 = 4 << 20
    private static let imagePrefix = "\(FileName.migration)-"

    package init(_ directory: DataDirectory) {
        self.directory = directory
    }

    private var statePath: String { directory.migrationPath }

    /// Where a migration that used directory layout 1 left etcd's files.
    var keptPath: String { "\(directory.root)/member.etcd" }

    /// Whether a file name belongs to a database image that a migration built or is fetching.
    static func isImage(_ name: String) -> Bool {
        name.hasPrefix(imagePrefix) && (name.hasSuffix(".db") || name.hasSuffix(".db.part"))
    }

    private func imagePath(_ image: MigrationImage) -> String {
        "\(path)/\(Self.imagePrefix)\(image.digest.prefix(16)).db"
    }

    // MARK: migration state

    /// Reads the persisted migration state; nil if there is none.
    package func state() throws(StorageError) -> MigrationState? {
        let text = try onDisk { () throws(DiskError) -> String? in
            guard try disk.exists(statePath) else { return nil }
            return try disk.text(of: statePath, bytesMax: Self.stateBytesMax)
        }
        guard let text else { return nil }
        guard let state = MigrationState(text: text) else {
            throw .corrupt(
                file: statePath, offset: 0, reason: "it does not contain a valid migration state")
        }
        return state
    }

    /// Persists the state; it is durable on return.
    package func save(_ state: MigrationState) throws(StorageError) {
        try onDisk { () throws(DiskError) in try disk.replace(statePath, with: state.text) }
    }

    // MARK: database images

    /// Builds the database image of a new store from an etcd member's data.
    package func makeImage(of member: EtcdMember) throws(CommandError) -> MigrationImage {
        try makeImage { (builder) throws(CommandError) in try member.copy(into: builder) }
    }

    /// Builds the database image of a new store from a k8s-dqlite node's data.
    package func makeImage(of node: K8sDqliteNode) throws(CommandError) -> MigrationImage {
        try makeImage { (builder) throws(CommandError) in try node.copy(into: builder) }
    }

    private func makeImage(
        _ copy: (StoreBuilder) throws(CommandError) -> Void
    ) throws(CommandError) -> MigrationImage {
        let builder = try StoreBuilder(in: directory)
        try copy(builder)
        // etcd's IDs repeat after a restore or a rollback. If the incarnation were left to the first leader to set, the
        // new store could follow a member that still has a store from before.
        var generator = SystemRandomNumberGenerator()
        let incarnation = Int64(bitPattern: generator.next() | 1)
        try builder.write { (connection) throws(StorageError) in
            try MetaTable(connection: connection).set(.incarnation, to: incarnation)
        }
        try builder.closeDatabase()
        let builtPath = "\(path)/db"
        let image = try describe(builtPath)
        try withStorageErrors(in: path) { () throws(StorageError) in
            do throws(DiskError) {
                try disk.rename(builtPath, to: imagePath(image))
                try disk.syncDirectory(path)
            } catch {
                throw .disk(error)
            }
        }
        return image
    }

    private func describe(_ path: String) throws(CommandError) -> MigrationImage {
        let file = try InputFile(path)
        let digest = SHA256()
        try file.forEachChunk(upTo: file.byteCount) { (chunk, _) in digest.update(chunk) }
        return .with {
            $0.digest = SHA256.text(digest.finish())
            $0.byteCount = file.byteCount
        }
    }

    /// Reads one chunk of a local image; nil if the image is missing or unreadable.
    package func chunk(of image: MigrationImage, at offset: UInt64) -> [UInt8]? {
        var bytes = [UInt8](repeating: 0, count: MigrationChunkRequest.chunkBytes)
        do throws(DiskError) {
            let file = try disk.open(imagePath(image), create: false)
            try file.read(into: &bytes, at: offset)
            return bytes
        } catch {
            return nil
        }
    }

    /// Downloads an image in chunks, resuming an earlier attempt, and makes it durable.
    ///
    /// - Parameter requestChunk: fetches the bytes at an offset; nil if the other member does not respond.
    /// - Returns: false if that member stopped responding (the partial file is kept) or the digest is wrong.
    package func fetch(
        _ image: MigrationImage, requestChunk: (_ offset: UInt64) -> [UInt8]?
    ) throws(CommandError) -> Bool {
        let target = imagePath(image)
        let scratch = "\(target).part"
        let isComplete = try withStorageErrors(in: path) { () throws(StorageError) -> Bool in
            do throws(DiskError) {
                if try disk.exists(target) { return true }
                let file = try disk.open(scratch, create: true)
                var offset = min(try file.size(), image.byteCount)
                offset -= offset % UInt64(MigrationChunkRequest.chunkBytes)
                while offset < image.byteCount {
                    guard let bytes = requestChunk(offset), !bytes.isEmpty else { return false }
                    try file.write(bytes, at: offset)
                    offset += UInt64(bytes.count)
                }
                try file.truncate(to: image.byteCount)
                try file.sync()
                return true
            } catch {
                throw .disk(error)
            }
        }
        guard isComplete, try !InputFile.exists(target, disk) else { return isComplete }
        let digestMatches = try describe(scratch) == image
        try withStorageErrors(in: path) { () throws(StorageError) in
            do throws(DiskError) {
                // A mismatch means corruption in transit or a stale partial file; the next attempt starts over.
                if digestMatches {
                    try disk.rename(scratch, to: target)
                } else {
                    try disk.remove(scratch)
                }
                try disk.syncDirectory(path)
            } catch {
                throw .disk(error)
            }
        }
        return digestMatches
    }

    // MARK: completing the migration

    /// Builds the store from an image and writes this member's identity.
    ///
    /// - Parameter termMin: this member's own term under etcd; Raft then raises any lower term of other members to it.
    package func install(
        _ image: MigrationImage, identity: Identity, termMin: Term, seed: UInt64
    ) throws(CommandError) {
        let database = try MartletImage(try InputFile(imagePath(image)))
        let builder = try StoreBuilder(in: directory)
        let start = try withStorageErrors(in: path) { () throws(StorageError) in
            try LogStart(storedOn: database.connection)
        }
        try builder.adopt(database, at: start)
        try builder.finish(
            StoredIdentity(identity, peers: members(in: database)), seed: seed, termMin: termMin)
    }

    /// The cluster members that a local image lists.
    package func members(of image: MigrationImage) throws(CommandError) -> [MemberRow] {
        try members(in: MartletImage(try InputFile(imagePath(image))))
    }

    private func members(in database: MartletImage) throws(CommandError) -> [MemberRow] {
        try withStorageErrors(in: path) { () throws(StorageError) in
            try MemberTable(connection: database.connection).all()
        }
    }

    /// Sets up an empty store for a member that will fetch all data from its peers.
    package func join(_ identity: Identity, members: [MemberRow]) throws(CommandError) {
        try withStorageErrors(in: path) { () throws(StorageError) in
            try directory.removeStore()
            try directory.setIdentity(StoredIdentity(identity, peers: members))
        }
    }

    private var v2CheckedPath: String { "\(path)/member.v2" }

    /// Whether a migration in layout 1 left etcd's files in `keptPath`, and they are not yet checked for API v2 keys.
    func needsV2Check() throws(StorageError) -> Bool {
        try onDisk { () throws(DiskError) in
            guard try disk.exists("\(keptPath)/snap/db") else { return false }
            return try !disk.exists(v2CheckedPath)
        }
    }

    /// Records that no API v2 keys are left to migrate.
    package func markV2Checked() throws(StorageError) {
        try onDisk { () throws(DiskError) in try disk.replace(v2CheckedPath, with: "") }
    }

    /// Removes all database images, including partial downloads.
    package func dropImages() throws(StorageError) {
        try onDisk { () throws(DiskError) in
            for name in try disk.list(path) where Self.isImage(name) {
                try disk.remove("\(path)/\(name)")
            }
            try disk.syncDirectory(path)
        }
    }
}
