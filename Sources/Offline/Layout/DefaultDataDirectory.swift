// DefaultDataDirectory.swift: the data directory to use when --data-dir is not given.
// Belongs here: the choice between NAME.martlet and etcd's NAME.etcd. Never here: their contents.

package import Settings
internal import Storage

package enum DefaultDataDirectory {
    /// The directory to use.
    ///
    /// NAME.martlet wins if it has a store. Otherwise an existing NAME.etcd is used, since it is often a mounted
    /// volume.
    /// - Parameters:
    ///   - isCalledEtcd: whether the program runs under etcd's name.
    ///   - isForNewStore: whether a command will create a store, which must not overwrite etcd's data in NAME.etcd.
    package static func path(
        _ configuration: Configuration, isCalledEtcd: Bool = false, isForNewStore: Bool = false
    ) throws(CommandError) -> String {
        let martletDefault = configuration.dataDirectory
        let etcdDefault = "\(configuration.name).etcd"
        guard !configuration.isDataDirectoryGiven, try !hasData(martletDefault) else {
            return martletDefault
        }
        guard InputFile.isDirectory(etcdDefault) else {
            return isCalledEtcd && !InputFile.isDirectory(martletDefault)
                ? etcdDefault : martletDefault
        }
        let isEtcdData = InputFile.isDirectory("\(etcdDefault)/member/\(FileName.snap)")
        return isForNewStore && isEtcdData ? martletDefault : etcdDefault
    }

    /// A warning if both defaults hold data; nil otherwise.
    package static func warning(_ configuration: Configuration) throws(CommandError) -> String? {
        let martletDefault = configuration.dataDirectory
        let etcdDefault = "\(configuration.name).etcd"
        guard !configuration.isDataDirectoryGiven, try hasData(martletDefault),
            try hasData(etcdDefault)
        else {
            return nil
        }
        return
            "both \(martletDefault) and \(etcdDefault) hold data, "
            + "and \(martletDefault) is used: choose one with --data-dir"
    }

    private static func hasData(_ path: String) throws(CommandError) -> Bool {
        guard InputFile.isDirectory(path) else { return false }
        let snap = "\(path)/member/\(FileName.snap)"
        let layout = try DataLayout(path)
        return layout.hasStore || layout.isUnmounted || InputFile.isDirectory(snap)
            || InputFile.isFile(snap)
    }
}
