// StatefulSet.swift: reads the desired replica count from the Kubernetes API.
// Belongs here: that request, with the pod's service account. Never here: acting on the count.
// Source: Kubernetes, "Accessing the API from a Pod": two variables, and the files of the service account.

package import Etcd
internal import Settings
internal import Storage
internal import Transport

/// The StatefulSet that this process's pod belongs to.
package struct StatefulSet {
    package struct RequestError: Error {
        package let reason: String
        /// Whether the API server rejected the service account or its role.
        package var isDenied = false
    }

    private static let serviceAccountPath = "/var/run/secrets/kubernetes.io/serviceaccount"

    package struct DesiredState {
        package let request: DeclareMembersRequest
        /// Whether this pod's ordinal is within the desired range.
        package let keepsThisPod: Bool
    }

    private let target: ClientTarget
    private let name: String
    private let ordinal: Int64

    /// Nil outside Kubernetes, and in pods whose name has no ordinal.
    package static var current: StatefulSet? {
        guard let host = ServiceManager.variable("KUBERNETES_SERVICE_HOST"),
            let port = ServiceManager.variable("KUBERNETES_SERVICE_PORT").flatMap({ Int($0) }),
            let pod = ServiceManager.variable("POD_NAME") ?? ServiceManager.variable("HOSTNAME"),
            let dash = pod.lastIndex(of: "-"),
            let ordinal = Int64(pod[pod.index(after: dash)...]), ordinal >= 0
        else { return nil }
        var tls = ClientTLS()
        tls.trustedCAFile = "\(serviceAccountPath)/ca.crt"
        return StatefulSet(
            target: ClientTarget(host: host, port: port, tls: tls), name: String(pod[..<dash]),
            ordinal: ordinal)
    }

    /// Fetches the desired state; nil if the StatefulSet is deleted or scaled to zero, which must not remove members.
    package func desiredState() throws(RequestError) -> DesiredState? {
        let (namespace, token) = (try Self.file("namespace"), try Self.file("token"))
        let response: HTTPClient.Response
        do throws(ClientError) {
            response = try HTTPClient.request(
                target, "GET", "/apis/apps/v1/namespaces/\(namespace)/statefulsets/\(name)",
                headers: [
                    ("Authorization", "Bearer \(token)"),
                    ("Accept", "application/json"),
                ])
        } catch {
            throw RequestError(reason: "\(error)")
        }
        guard response.status != 404 else { return nil }
        guard response.status == 200 else {
            throw RequestError(
                reason:
                    """
                    the API server returned status \(response.status): the pod's service account needs a role that \
                    allows it to get the StatefulSet \(name)
                    """,
                isDenied: response.status == 401 || response.status == 403)
        }
        do throws(JSONError) {
            let object = try JSONValue(response.body)
            guard let replicas = object["spec"]?["replicas"]?.integer else {
                throw .truncated
            }
            guard replicas > 0, object["metadata"]?["deletionTimestamp"] == nil else { return nil }
            // The API server only accepts non-negative 32-bit ordinals.
            let start = object["spec"]?["ordinals"]?["start"]?.integer ?? 0
            let first = min(max(start, 0), Int64(Int32.max))
            // By convention, `resourceVersion` is a number that increases with each update.
            let version = object["metadata"]?["resourceVersion"]?.text.flatMap { Int64($0) } ?? 0
            return DesiredState(
                request: .with {
                    ($0.count, $0.version) = (replicas, version)
                    ($0.statefulSet, $0.firstOrdinalPlusOne) = (name, first + 1)
                },
                keepsThisPod: ordinal >= first && ordinal - first < replicas)
        } catch {
            throw RequestError(reason: "the API server's response is not a StatefulSet: \(error)")
        }
    }

    private static func file(_ name: String) throws(RequestError) -> String {
        do throws(ConfigurationError) {
            let bytes = try ConfigurationFile.readBytes("\(serviceAccountPath)/\(name)")
            return String(decoding: bytes, as: UTF8.self).filter { !$0.isWhitespace }
        } catch {
            throw RequestError(reason: "\(error)")
        }
    }
}
