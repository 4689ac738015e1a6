// DowngradeCommand.swift: returns a stopped member's data directory to the layout that older releases read.
// Belongs here: checks and messages. Never here: moving files (LayoutMove.swift).

internal import Member
internal import Offline
internal import Settings
internal import Storage

/// `martlet downgrade --data-dir DIR`.
enum DowngradeCommand {
    static let command = Command(
        words: ["downgrade"],
        spec: CommandSpec(
            usage: "downgrade",
            purpose: "prepare a data directory for 0.5.0 or older",
            summary: """
                Moves the store of a stopped member from DATA/member/martlet back to DATA, where releases with
                layout 1 look for it. No data is lost. If the command is interrupted, run it again. The next
                start of this release upgrades the directory again.
                """,
            fileCount: 0, flags: [], shared: ["data-dir", "name"]),
        run: run)

    private static func run(_ flags: CommandFlags) throws(CommandError) {
        let layout = try DataLayout(DefaultDataDirectory.path(try flags.configuration()))
        let root = layout.root
        // An interrupted move to a separate volume can only be finished, not undone.
        let canResume = layout.marker == .moving(mountedIn: nil)
        if !canResume { try layout.checkConsistent() }
        guard !layout.hasOldStore else {
            return Console.printLine("\(root) already has layout 1: nothing was changed")
        }
        guard
            [FileName.identity, "identity.moving"].contains(where: {
                InputFile.isFile("\(layout.newFolder)/\($0)")
            })
        else {
            throw .refused(
                layout.hasStore
                    ? "the member in \(root) has no identity yet: let it finish its first start, or delete the "
                        + "directory's contents"
                    : "\(root) is not a Martlet data directory")
        }
        guard !InputFile.isFile("\(layout.newFolder)/SUPERSEDED") else {
            throw .refused(
                "a peer has shown that the store in \(root) does not belong to its cluster, and an older release would "
                    + "serve it. Nothing was changed. Let the member rejoin first")
        }
        guard !InputFile.isFile("\(layout.newFolder)/\(DataDirectory.divergedName)") else {
            throw .refused(DataDirectory.divergenceAdvice(on: root))
        }
        guard !layout.isMemberMounted else {
            throw .refused(
                "\(layout.member) is a separate volume, and a downgrade would move the data off it. Nothing was "
                    + "changed. Start the older release with --data-dir=\(layout.newFolder) instead"
            )
        }
        try refuseNewerFormat(in: layout)
        try LayoutMove(layout, on: layout.disk()).downgrade()
        Console.printLine("\(root) has layout 1 now: start the older release with its usual flags")
    }

    /// Rejects a store in a newer format; the older release would reject it too, but without naming the remedy.
    private static func refuseNewerFormat(in layout: DataLayout) throws(CommandError) {
        let state = try withStorageErrors(in: layout.root) { () throws(StorageError) in
            try PageStore.storedState(disk: PosixDisk(), directory: layout.newFolder)
        }
        guard let format = state?.header.format, format > .plain else { return }
        throw .refused(
            "the store in \(layout.root) has format \(format), which 0.5.0 and earlier cannot read. Nothing was "
                + "changed. Start the member, run \"martlet format 1\", stop the member with SIGTERM, and run this "
                + "command again")
    }
}
