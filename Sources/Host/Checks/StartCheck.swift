// StartCheck.swift: the checks of a configuration that need no running member.
// Belongs here: what `martlet check` and the restart check share. Never here: comparisons with the running member
// (SettingsChange.swift, DirectoryCheck.swift). Permissions are those of this process, and no file is changed.

internal import Backup
internal import Glibc
package import Member
internal import Offline
package import Settings

package struct StartCheck {
    private let settings: Configuration
    private let prepared: [String]

    /// - Parameter prepared: directories that the service manager creates, and gives to the member, before a start.
    package init(_ settings: Settings.Configuration, prepared: [String] = []) {
        self.settings = settings
        self.prepared = prepared
    }

    /// Whether the member has no data, and would neither get any from others nor wait for `martlet bootstrap`.
    package var bootstrapsEmptyStore: Bool {
        guard settings.martletMembers.isEmpty, !settings.standby.isOn,
            settings.initialClusterState != .existing
        else { return false }
        do throws(CommandError) {
            let layout = try DataLayout(settings.dataDirectory)
            if layout.hasStore { return false }
            return try decision(in: layout) == .askPeers
        } catch {
            // The start fails with the same error.
            return false
        }
    }

    /// Why the member would refuse the contents of its data directory.
    package var storeError: String? {
        guard settings.isDataDirectoryGiven, InputFile.isDirectory(settings.dataDirectory) else {
            return nil
        }
        var hasStore = false
        do throws(CommandError) {
            let layout = try DataLayout(settings.dataDirectory)
            hasStore = layout.hasStore
            // A start finishes an interrupted move before it decides.
            if case .moving = layout.marker { return nil }
            guard case .refuse(let refusal) = try decision(in: layout) else { return nil }
            return layout.text(of: refusal, walDirectory: settings.walDirectory)
        } catch {
            // Before a migration, etcd may still be running and have its files locked.
            return hasStore ? "\(error)" : nil
        }
    }

    private func decision(in layout: DataLayout) throws(CommandError) -> StartDecision {
        let found = try layout.survey(
            etcd: EtcdFiles(layout, walDirectory: settings.walDirectory),
            logFolder: layout.logFolder(for: settings), isLocked: true)
        let isListed = settings.martletMembers.isEmpty && !settings.discovery.isOn
        let source: MemberSource =
            settings.k8sDqlite.isOn ? .k8sDqlite : isListed ? .flags : .discovery
        return StartDecision(
            StartFacts(
                store: found.store, etcd: found.etcd, joins: settings.joins(with: found.store),
                source: source))
    }

    /// Why the member could not write its existing store.
    package var storageError: String? {
        guard settings.isDataDirectoryGiven,
            case .success(let layout) = Result(catching: { try DataLayout(settings.dataDirectory) }),
            layout.hasStore
        else { return nil }
        let log = layout.logFolder(for: settings) ?? "\(layout.folder)/log"
        let folders = [layout.folder, log].filter { InputFile.isDirectory($0) }
        let denial =
            prepared.contains(layout.root) ? nil : DirectoryCheck.permissionError(in: folders)
        return denial ?? DirectoryCheck.spaceError(in: folders)
    }

    package var listenerErrors: [String] {
        ListenerCheck.errors(of: settings, skipping: isInPreparedDirectory)
    }

    package var logErrors: [String] {
        (settings.logOutputs + [settings.auditLogOutput].compactMap { $0 }).compactMap { output in
            guard case .file(let path) = output else { return nil }
            guard !path.hasSuffix("/") else { return "the log \(path) names a folder" }
            guard !isInPreparedDirectory(path) else { return nil }
            // Omitting O_CREAT leaves the disk unchanged, and O_NONBLOCK keeps a pipe from blocking.
            let descriptor = open(path, O_WRONLY | O_APPEND | O_NONBLOCK | O_CLOEXEC)
            guard descriptor < 0 else {
                close(descriptor)
                return nil
            }
            let code = errno
            let folder = DataDirectory.parent(of: path)
            guard code == ENOENT else {
                return "cannot write the log \(path): \(String(cString: strerror(code)))"
            }
            let error =
                output == settings.auditLogOutput
                ? DirectoryCheck.creationError(in: folder)
                : DirectoryCheck.accessError(folder, W_OK | X_OK)
            return error.map { "cannot write the log \(path): \($0)" }
        }
    }

    /// Loads the join token and the settings of the bucket.
    package func loadSecrets(environment: [String: String]?) throws(ConfigurationError) {
        _ = try settings.joinGate()
        try settings.backup.checkKeyFile()
        if settings.backup.bucket != nil, let environment {
            _ = try BucketAccess(environment, read: ArchiveLocation.readText)
        }
    }

    /// The configured directories that the member could neither create nor write.
    package var unwritableDirectories: [String] {
        [settings.dataDirectory, settings.walDirectory, settings.backup.directory].filter {
            !$0.isEmpty && !prepared.contains($0) && !isInPreparedDirectory($0)
                && !InputFile.isFile($0) && DirectoryCheck.creationError(in: $0) != nil
        }
    }

    /// Whether a path is in a directory that does not exist yet, but will at the start.
    private func isInPreparedDirectory(_ path: String) -> Bool {
        prepared.contains { path.hasPrefix("\($0)/") && !InputFile.isDirectory($0) }
    }
}

extension Configuration {
    /// Whether the flags ask to join a running cluster; a superseded member's flags must also name another member.
    package func joins(with store: StoreFinding) -> Bool {
        initialClusterState == .existing && (store != .superseded || initialCluster.count > 1)
    }
}
