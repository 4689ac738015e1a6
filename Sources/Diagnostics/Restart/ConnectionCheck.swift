// ConnectionCheck.swift: the part of a restart check that tries new connections to one peer.
// Belongs here: fields and their numbers. Never here: connecting (TrialConnection.swift), judging (StopVerdict.swift).

package import Calls
package import Etcd

/// The outcome of new connections to one peer; a failure is nil if the connection worked.
package struct ConnectionCheck: FieldMessage {
    package var member: UInt64 = 0
    /// Whether a connection to the peer was open both before and after the check.
    package var wasConnected = false
    private var failureText = ""
    private var faultName = ""
    private var redialText = ""
    private var redialFaultName = ""

    package static var empty: Self { Self() }

    /// Why this member could not connect after its own restart, with a new name lookup and the files on disk.
    package var failure: ConnectionFailure? {
        get { ConnectionFailure(reported: failureText, faultName: faultName) }
        set {
            failureText = newValue?.description ?? ""
            faultName = newValue?.fault.rawValue ?? ""
        }
    }

    /// Why this process could not connect after the peer's restart, with its cached addresses and loaded certificates.
    package var redialFailure: ConnectionFailure? {
        get { ConnectionFailure(reported: redialText, faultName: redialFaultName) }
        set {
            redialText = newValue?.description ?? ""
            redialFaultName = newValue?.fault.rawValue ?? ""
        }
    }

    /// The failure that an open connection hides; nil if there is none.
    package var hiddenFailure: ConnectionFailure? { wasConnected ? failure ?? redialFailure : nil }

    package mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure)
    {
        try fields.field(1, &member)
        try fields.field(2, &wasConnected)
        try fields.field(3, &failureText)
        try fields.field(4, &redialText)
        try fields.field(5, &faultName)
        try fields.field(6, &redialFaultName)
    }
}
