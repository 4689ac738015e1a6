// StatefulSet.swift: reads the desired replica count from the Kubernetes API.
// Belongs here: the fields that give the count. Never here: the request (KubernetesAPI.swift), acting on the count.

package import Etcd

/// The StatefulSet that this process's pod belongs to.
package struct StatefulSet {
    package struct DesiredState {
        package let request: DeclareMembersRequest
        /// Whether this pod's ordinal is within the desired range.
        package let keepsThisPod: Bool
    }

    private let api: KubernetesAPI
    private let name: String
    private let ordinal: Int64

    /// Nil outside Kubernetes, and in pods whose name has no ordinal.
    package static var current: StatefulSet? {
        guard let api = KubernetesAPI(),
            let pod = ServiceManager.variable("POD_NAME") ?? ServiceManager.variable("HOSTNAME"),
            let dash = pod.lastIndex(of: "-"),
            let ordinal = Int64(pod[pod.index(after: dash)...]), ordinal >= 0
        else { return nil }
        return StatefulSet(api: api, name: String(pod[..<dash]), ordinal: ordinal)
    }

    /// Fetches the desired state; nil if the StatefulSet is deleted or scaled to zero, which must not remove members.
    package func desiredState() throws(KubernetesError) -> DesiredState? {
        let object = try api.get(
            "statefulsets/\(name)", group: "apps", permission: "get the StatefulSet \(name)")
        guard let object else { return nil }
        guard let replicas = object["spec"]?["replicas"]?.integer else {
            throw KubernetesError(reason: "the API server's response is not a StatefulSet")
        }
        guard replicas > 0, object["metadata"]?["deletionTimestamp"] == nil else { return nil }
        // The API server only accepts non-negative 32-bit ordinals.
        let start = object["spec"]?["ordinals"]?["start"]?.integer ?? 0
        let first = min(max(start, 0), Int64(Int32.max))
        // By convention, `resourceVersion` is a number that increases with each update.
        let version = object["metadata"]?["resourceVersion"]?.text.flatMap { Int64($0) } ?? 0
        return DesiredState(
            request: .with {
                $0.count = replicas
                $0.version = version
                $0.statefulSet = name
                $0.firstOrdinalPlusOne = first + 1
            },
            keepsThisPod: ordinal >= first && ordinal - first < replicas)
    }
}
