// ServiceEndpointsTests.swift: resolving a Service's names from EndpointSlices, and falling back to DNS.
// Belongs here: responses of a fake API server. Never here: real pods (test_pod_addresses.py).

@testable import Host
import Etcd
import Glibc
import Synchronization
import Testing

@testable import Server

private final class FakeAPI: Sendable {
    /// Nil refuses the request.
    let response = Mutex<String?>(nil)
    let requests = Mutex<[String]>([])

    func set(_ response: String?) { self.response.withLock { $0 = response } }

    func resolver() -> ServiceEndpoints {
        ServiceEndpoints(domain: "db.prod.svc") { [self] service in
            requests.withLock { $0.append(service) }
            guard let text = response.withLock({ $0 }) else {
                return .failure(KubernetesError(reason: "refused"))
            }
            return Result { try JSONValue(Array(text.utf8)) }
                .mapError { KubernetesError(reason: "\($0)") }
        }
    }
}

@Suite struct ServiceEndpointsTests {
    private static let second: UInt64 = 1_000_000_000
    private static let dualStack = """
        {"items": [
          {"addressType": "IPv4", "endpoints": [
            {"addresses": ["10.0.0.1"], "hostname": "db-0"}, {"addresses": ["10.0.0.2"], "hostname": "db-1"}]},
          {"addressType": "IPv6", "endpoints": [{"addresses": ["fd00::1"], "hostname": "db-0"}]},
          {"addressType": "IPv4", "endpoints": null}]}
        """

    @Test func aPodHasItsOwnAddressesAndTheServiceHasAll() {
        let api = FakeAPI()
        api.set(Self.dualStack)
        let names = api.resolver()
        #expect(names.addresses(of: "db-0.db.prod.svc", now: 0) == ["10.0.0.1", "fd00::1"])
        #expect(names.addresses(of: "db.prod.svc", now: 0) == ["10.0.0.1", "10.0.0.2", "fd00::1"])
        #expect(names.addresses(of: "db-2.db.prod.svc", now: 0) == [])
        #expect(api.requests.withLock { $0 } == ["db"])
    }

    @Test(arguments: [
        "db-0.db.prod.svc.other.cluster", "db-0.db.test.svc", "a.db-0.db.prod.svc", "db-0",
        "10.0.0.1", "",
    ])
    func otherNamesAreLeftToDNS(host: String) {
        let api = FakeAPI()
        api.set(Self.dualStack)
        #expect(api.resolver().addresses(of: host) == nil)
        #expect(api.requests.withLock { $0.isEmpty })
    }

    @Test(arguments: [
        #"{"items": []}"#, #"{"items": [{"endpoints": [{"addresses": ["10.0.0.1"]}]}]}"#, "[]",
    ])
    func aServiceWithoutNamedPodsIsLeftToDNS(response: String) {
        let api = FakeAPI()
        api.set(response)
        #expect(api.resolver().addresses(of: "db-0.db.prod.svc") == nil)
    }

    @Test func aRefusalIsReportedOnceAndRetriedLater() {
        let api = FakeAPI()
        api.set(Self.dualStack)
        let names = api.resolver()
        #expect(names.addresses(of: "db-1.db.prod.svc", now: 0) == ["10.0.0.2"])
        api.set(nil)
        #expect(names.addresses(of: "db-1.db.prod.svc", now: 5 * Self.second) == nil)
        #expect(names.takeFailure() == "refused")
        #expect(names.takeFailure() == nil)
        api.set(Self.dualStack)
        #expect(names.addresses(of: "db-1.db.prod.svc", now: 10 * Self.second) == nil)
        #expect(names.addresses(of: "db-1.db.prod.svc", now: 20 * Self.second) == ["10.0.0.2"])
    }

    @Test func anUnresponsiveServerIsLeftToDNS() {
        let isReleased = Atomic(false)
        defer { isReleased.store(true, ordering: .relaxed) }
        let names = ServiceEndpoints(domain: "db.prod.svc") { _ in
            while !isReleased.load(ordering: .relaxed) { usleep(10_000) }
            return .success(nil)
        }
        #expect(names.addresses(of: "db.prod.svc") == nil)
        #expect(names.takeFailure() == "the API server did not respond in time")
    }
}
