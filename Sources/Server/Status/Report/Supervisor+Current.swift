// Supervisor+Current.swift: finds out which systemd unit or pod runs this process.
// Belongs here: the evidence for each. Never here: advice (Supervisor.swift).

internal import Diagnostics
internal import Etcd
internal import Glibc
internal import Host

extension Supervisor {
    static let current: Supervisor = {
        var found = Supervisor.empty
        if let unit = SystemdUnit.current() {
            found.unit = unit
            return found
        }
        // A static pod has no service account. On the host's network, its host name is also not the pod's name.
        let namespace = KernelFile.text(of: "\(KubernetesAPI.serviceAccountPath)/namespace")
        if let pod = ServiceManager.variable("POD_NAME") ?? ServiceManager.variable("HOSTNAME"),
            !namespace.isEmpty
        {
            found.pod = pod
            found.namespace = namespace.filter { !$0.isWhitespace }
        } else {
            // The kubelet mounts this file into every container, unless the pod chooses another path.
            found.isUnnamedPod = access("/dev/termination-log", F_OK) == 0
        }
        return found
    }()
}
