// LayoutMarker.swift: the file DATA/identity, which says which layout a data directory has.
// Belongs here: its text. Never here: moving files (LayoutMove.swift).
// In layout 1 this file is the member's identity. Releases that know only that layout refuse any other text in it,
// so the marker keeps them from starting an empty store beside the real one.

internal import Member
internal import Storage

package enum LayoutMarker: Equatable {
    case missing
    /// The identity of a store in layout 1.
    case identity
    /// Files are being moved between the layouts; some may be in either place.
    case moving(mountedIn: UInt64?)
    /// The store is below DATA/member.
    case current(mountedIn: UInt64?)
    /// A layout of a later release.
    case newer
    /// A foreign file, or a corrupt identity.
    case unknown

    private static let prefix = "martlet layout "

    init(reading path: String) throws(DiskError) {
        guard try Paths.exists(path) else {
            self = .missing
            return
        }
        let text = InputFile.isFile(path) ? try OverlayDisk().text(of: path, bytesMax: 256) : ""
        let line = String(text.prefix { $0 != "\n" })
        let words = line.dropFirst(Self.prefix.count).split(separator: " ")
        if line.hasPrefix(Self.prefix), words.first == "2" {
            let inode = words.contains("mounted") ? words.last.flatMap { UInt64($0) } ?? 0 : nil
            self = words.contains("moving") ? .moving(mountedIn: inode) : .current(mountedIn: inode)
        } else if line == "martlet 1" {
            self = .identity
        } else {
            self = line.hasPrefix(Self.prefix) ? .newer : .unknown
        }
    }

    var isCurrent: Bool { if case .current = self { true } else { false } }

    var isMoving: Bool { if case .moving = self { true } else { false } }

    /// If `member` was a separate mount, the inode that DATA had then, which distinguishes DATA from a copy.
    var mountedIn: UInt64? {
        switch self {
        case .moving(let inode), .current(let inode): inode
        default: nil
        }
    }

    private var firstLine: String {
        "\(Self.prefix)2" + (isMoving ? " moving" : "") + (mountedIn.map { " mounted \($0)" } ?? "")
    }

    var text: String {
        """
        \(firstLine)

        This member's state is in member/martlet. This file keeps releases of Martlet that look for it here from
        starting with an empty store. To go back to such a release, stop the member and run "martlet downgrade".

        """
    }
}
