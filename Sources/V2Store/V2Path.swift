// V2Path.swift: the path of an API v2 node, split into components.
// Belongs here: parsing and normalizing. Never here: looking up nodes (V2Tree.swift).

/// A path in the tree of keys or the tree of users and roles; names are bytes, because clients need not send UTF-8.
package struct V2Path: Hashable, Sendable {
    /// The two trees; the raw values are their root directory IDs, which are stored and sent to other members.
    package enum Root: Int64, Sendable {
        /// Client data, under /v2/keys.
        case keys = 1
        /// Users and roles of API v2.
        case auth = 2
    }

    package let root: Root
    /// The path components, starting below the root.
    package let names: [[UInt8]]
    /// The normalized path that clients see; empty for the root.
    package let text: [UInt8]

    package init(_ root: Root, names: [[UInt8]]) {
        self.root = root
        self.names = names
        text = Self.text(names[...])
    }

    /// Parses a path like a file system does: ignores repeated slashes and resolves `.` and `..`.
    package init(_ root: Root = .keys, text: some Sequence<UInt8>) {
        let slash = UInt8(ascii: "/")
        let dot = UInt8(ascii: ".")
        var names: [[UInt8]] = []
        for part in Array(text).split(separator: slash) {
            if part.first == dot, part.count == 1 { continue }
            if part.first == dot, part.count == 2, part.last == dot {
                _ = names.popLast()
            } else {
                names.append(Array(part))
            }
        }
        self.init(root, names: names)
    }

    func text(ofFirst count: Int) -> [UInt8] { Self.text(names.prefix(count)) }

    private static func text(_ names: ArraySlice<[UInt8]>) -> [UInt8] {
        var text: [UInt8] = []
        text.reserveCapacity(names.reduce(0) { $0 + $1.count + 1 })
        for name in names {
            text.append(UInt8(ascii: "/"))
            text += name
        }
        return text
    }

    /// Whether a name is hidden, that is, omitted from listings and reported only to watches that name it.
    package static func isHidden(_ name: [UInt8]) -> Bool { name.first == UInt8(ascii: "_") }
}
