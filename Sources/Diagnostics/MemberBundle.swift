// MemberBundle.swift: what one member contributes to `martlet status --bundle`, besides its report.
// Belongs here: fields and their numbers. Never here: redaction (Flag+Redaction.swift, RecentEvents.swift).

package import Etcd

/// The response of `martletpb.Status/Bundle`.
package struct MemberBundle: FieldMessage {
    /// The arguments, variables and file entries with which the member was started.
    package var settings: [String] = []
    /// In Prometheus text format.
    package var metrics = ""
    /// Recent log lines, the oldest first.
    package var events: [String] = []

    package static var empty: Self { Self() }

    package mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure)
    {
        try fields.field(1, &settings)
        try fields.field(2, &metrics)
        try fields.field(3, &events)
    }
}
