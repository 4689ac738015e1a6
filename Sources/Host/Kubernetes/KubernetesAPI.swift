// KubernetesAPI.swift: reads objects from the API server with the pod's service account.
// Belongs here: the request. Never here: what an object means (StatefulSet.swift, ServiceEndpoints.swift).
// Source: Kubernetes, "Accessing the API from a Pod": two variables, and the files of the service account.

package import Etcd
internal import Settings
internal import Storage
internal import Transport

package struct KubernetesError: Error {
    package let reason: String
    /// Whether the API server rejected the service account or its role.
    package var isDenied = false
}

/// The API server of the Kubernetes cluster that runs this process.
package struct KubernetesAPI {
    package static let serviceAccountPath = "/var/run/secrets/kubernetes.io/serviceaccount"

    private let target: ClientTarget

    /// Nil outside Kubernetes.
    init?() {
        guard let host = ServiceManager.variable("KUBERNETES_SERVICE_HOST"),
            let port = ServiceManager.variable("KUBERNETES_SERVICE_PORT").flatMap({ Int($0) })
        else { return nil }
        var tls = ClientTLS()
        tls.trustedCAFile = "\(Self.serviceAccountPath)/ca.crt"
        target = ClientTarget(host: host, port: port, tls: tls)
    }

    /// Fetches a resource of the pod's namespace; nil if it does not exist.
    ///
    /// - Parameter permission: what the role must allow, for the error message.
    package func get(
        _ resource: String, group: String, permission: String
    ) throws(KubernetesError) -> JSONValue? {
        let namespace = try Self.file("namespace")
        let token = try Self.file("token")
        let response: HTTPClient.Response
        do throws(ClientError) {
            response = try HTTPClient.request(
                target, "GET", "/apis/\(group)/v1/namespaces/\(namespace)/\(resource)",
                headers: [("Authorization", "Bearer \(token)"), ("Accept", "application/json")])
        } catch {
            throw KubernetesError(reason: "\(error)")
        }
        guard response.status != 404 else { return nil }
        guard response.status == 200 else {
            let isDenied = response.status == 401 || response.status == 403
            let advice =
                isDenied
                ? ": the pod's service account needs a role that allows it to \(permission)" : ""
            throw KubernetesError(
                reason: "the API server returned status \(response.status)\(advice)",
                isDenied: isDenied)
        }
        do throws(JSONError) {
            return try JSONValue(response.body)
        } catch {
            throw KubernetesError(reason: "the API server's response is not JSON: \(error)")
        }
    }

    /// Reads a file of the service account.
    package static func file(_ name: String) throws(KubernetesError) -> String {
        do throws(ConfigurationError) {
            let bytes = try ConfigurationFile.readBytes("\(serviceAccountPath)/\(name)")
            return String(decoding: bytes, as: UTF8.self).filter { !$0.isWhitespace }
        } catch {
            throw KubernetesError(reason: "\(error)")
        }
    }
}
