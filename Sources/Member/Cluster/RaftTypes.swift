// RaftTypes.swift: member IDs and log indexes where they meet Storage's rows and text.
// Belongs here: conversions that several files need. Never here: fields of encoded messages (their codecs).
// Source: Storage and Etcd do not depend on Raft, so they keep member IDs and log indexes as plain numbers.

package import Calls
internal import Etcd
package import Raft
package import Storage

extension MemberID {
    /// The ID that no member has.
    package static let nobody = MemberID(0)

    /// The ID in hexadecimal, as etcd's tools print it (Rules.md G19).
    package var idText: String { rawValue.idText }
}

extension MemberRow {
    package var member: MemberID { MemberID(id) }
}

extension StoreState {
    /// The index of the last entry that this state includes.
    package var logIndex: LogIndex { LogIndex(index) }
}

extension PeerHello {
    package var sender: MemberID { MemberID(from) }
}

extension MigrationRequest {
    package var sender: MemberID { MemberID(from) }
}
