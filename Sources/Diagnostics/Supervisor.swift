// Supervisor.swift: what runs a member's process, and the commands that restart it and show its log.
// Belongs here: the fields and those commands. Never here: finding out what runs this one (Supervisor+Current.swift).
// A command that starts something names only what the member has reported. A host can have both martlet.service and
// etcd.service, and starting the wrong one does not bring the member back.

package import Etcd
internal import Member

/// The systemd unit or the pod of a member; empty if it has neither, or has not said.
package struct Supervisor: FieldMessage {
    /// The name of a system service, such as "etcd.service".
    package var unit = ""
    package var pod = ""
    package var namespace = ""
    /// Whether it runs in a pod whose name it does not know, such as kubeadm's static pod.
    package var isUnnamedPod = false

    package static var empty: Self { Self() }

    /// The log of a member whose supervisor is unknown; reading the wrong unit's log does no harm.
    static let anyLog = "the log (\"journalctl -u martlet -u etcd -e\" or \"kubectl logs\")"

    private var unitWord: String {
        (unit.hasSuffix(".service") ? String(unit.dropLast(".service".count)) : unit).shellWord
    }

    private var kubectl: String { "kubectl -n \(namespace.shellWord)" }

    /// A sentence that says how a member that is down is started.
    func start(_ name: String) -> String {
        if !unit.isEmpty { return "On \(name), run \"systemctl restart --no-block \(unitWord)\"." }
        if !pod.isEmpty {
            return
                "Kubernetes restarts \(name); \"\(kubectl) describe pod \(pod.shellWord)\" shows what prevents that."
        }
        return isUnnamedPod
            ? "The kubelet restarts \(name) while its pod's manifest is in place; \"crictl ps -a\" lists the attempts."
            : "Start \(name) with the service, container or command that ran it before."
    }

    /// An instruction that restarts a running member, for use inside a sentence.
    func restart(_ name: String) -> String {
        if !unit.isEmpty { return "run \"systemctl restart \(unitWord)\" on \(name)" }
        if !pod.isEmpty { return "run \"\(kubectl) delete pod \(pod.shellWord)\"" }
        return isUnnamedPod
            ? "restart the container of \(name) with \"crictl stop\"" : "restart \(name)"
    }

    /// Where a member's log is, for use inside a sentence.
    ///
    /// - Parameter options: those of journalctl.
    func log(of name: String, options: String = "-e") -> String {
        if !unit.isEmpty { return "\"journalctl -u \(unitWord) \(options)\" on \(name)" }
        if !pod.isEmpty { return "\"\(kubectl) logs \(pod.shellWord)\"" }
        return isUnnamedPod ? "\"crictl logs\" on \(name)" : "the log of \(name)"
    }

    package mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure)
    {
        try fields.field(1, &unit)
        try fields.field(2, &pod)
        try fields.field(3, &namespace)
        try fields.field(4, &isUnnamedPod)
    }
}
