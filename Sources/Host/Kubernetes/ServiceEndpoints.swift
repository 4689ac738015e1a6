// ServiceEndpoints.swift: resolves the names of a headless Service from its EndpointSlices.
// Belongs here: that lookup, and when to use DNS instead. Never here: the request (KubernetesAPI.swift).
// Why: cluster DNS is built from the same objects, but may cache a pod's old address, or its absence, for 30 s.
// The address that a peer connects from is no substitute, because it does not distinguish a pod from a clone of it.
// Source: the Kubernetes API reference, discovery.k8s.io/v1 EndpointSlice.

package import Etcd
internal import Machine
internal import Storage
internal import Synchronization
package import Transport

/// The current addresses of the pods behind one Service.
package final class ServiceEndpoints: Sendable {
    /// Returns the EndpointSliceList of the named Service.
    package typealias Fetch = @Sendable (String) -> Result<JSONValue?, KubernetesError>

    private struct Cache {
        var endpoints: [JSONValue] = []
        var expiry: UInt64 = 0
    }

    /// Nil unless the pod's manifest names the Service, as SERVICE.NAMESPACE.svc.
    package static let current: ServiceEndpoints? = {
        guard let domain = ServiceManager.variable("MARTLET_PEER_SERVICE"),
            let api = KubernetesAPI()
        else { return nil }
        return ServiceEndpoints(domain: domain) { service in
            Result { () throws(KubernetesError) in
                let namespace = try KubernetesAPI.file("namespace")
                guard domain == "\(service).\(namespace).svc" else {
                    throw KubernetesError(
                        reason: "\(domain) is not SERVICE.NAMESPACE.svc with this pod's namespace")
                }
                return try api.get(
                    "endpointslices?labelSelector=kubernetes.io%2Fservice-name%3D\(service)",
                    group: "discovery.k8s.io", permission: "list EndpointSlices")
            }
        }
    }()
    /// The process-wide resolver for peer connections, whose cache survives a restart of the member within the process.
    package static let peerResolver = PeerResolver(authority: { current?.addresses(of: $0) })

    /// Limits the rate of requests while a member is down and its peers redial it.
    private static let cacheNanoseconds: UInt64 = 250_000_000
    private static let timeoutNanoseconds: UInt64 = 1_000_000_000
    /// How long DNS is used after a failed request, so that an unresponsive API server delays few connections.
    private static let fallbackNanoseconds: UInt64 = 10_000_000_000

    private let domain: String
    private let fetch: Fetch
    /// Held during a request, so that concurrent lookups share its response.
    private let cache = Mutex(Cache())
    private let unreportedFailure = Mutex<String?>(nil)

    package init(domain: String, fetch: @escaping Fetch) {
        self.domain = domain
        self.fetch = fetch
    }

    /// The addresses of the Service or of one of its pods; blocks for up to a second.
    ///
    /// - Returns: an empty list for a pod that has no address. Nil means that DNS decides: the name is not the
    ///   Service's, the request failed, or the Service has no named pods, as after its deletion.
    package func addresses(of host: String, now: UInt64 = MonotonicClock.nanoseconds) -> [String]? {
        let pod = host.prefix { $0 != "." }
        guard host == domain || host == "\(pod).\(domain)" else { return nil }
        let endpoints = cache.withLock { cache in
            if now >= cache.expiry { cache = refresh(at: now) }
            return cache.endpoints
        }
        guard !endpoints.isEmpty else { return nil }
        return endpoints.filter { host == domain || $0["hostname"]?.text == String(pod) }
            .compactMap { $0["addresses"]?.elements.first?.text }
    }

    /// Returns why the latest failed request failed, once.
    package func takeFailure() -> String? { unreportedFailure.withLock { $0.take() } }

    private func refresh(at now: UInt64) -> Cache {
        let service = String(domain.prefix { $0 != "." })
        let start = MonotonicClock.nanoseconds
        let result = Parallel.map([service], until: start + Self.timeoutNanoseconds, fetch)[0]
        let end = now + (MonotonicClock.nanoseconds - start)
        switch result ?? .failure(KubernetesError(reason: "the API server did not respond in time"))
        {
        case .success(let list):
            let all = (list?["items"]?.elements ?? []).flatMap { $0["endpoints"]?.elements ?? [] }
            return Cache(
                endpoints: all.filter { $0["hostname"] != nil },
                expiry: end + Self.cacheNanoseconds)
        case .failure(let error):
            unreportedFailure.withLock { $0 = error.reason }
            return Cache(expiry: end + Self.fallbackNanoseconds)
        }
    }
}
