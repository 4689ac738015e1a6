// MemberID+Conversions.swift: member IDs where they meet Storage's rows and text.
// Belongs here: conversions that several files need. Never here: fields of encoded messages (their codecs).
// Source: Storage and Etcd do not depend on Raft, so they keep member IDs as numbers.

internal import Etcd
package import Raft
package import Storage

extension MemberID {
    /// The ID in hexadecimal, as etcd's tools print it (G19).
    package var idText: String { rawValue.idText }
}

extension MemberRow {
    package var member: MemberID { MemberID(id) }
}

extension Identity {
    package var member: MemberID { MemberID(memberID) }
}
