// DiscoveryRegistry+V2.swift: a client for a discovery service with API v2, such as the former public one.
// Belongs here: its requests and responses. Never here: when they are sent (DiscoveryRegistry.swift).
// Source: etcd's discovery service protocol: URL/_config/size, and one key per member below URL.

internal import Etcd
internal import Host
internal import Settings
internal import Transport

/// The v2 directory of one discovery token.
struct V2DiscoveryRegistry: DiscoveryRegistry {
    private let url: WebURL
    private let proxy: ClientTarget?
    let location: String

    init(_ url: WebURL, through proxy: WebURL?) {
        self.url = url
        self.proxy = proxy.map { ClientTarget(host: $0.host, port: $0.port) }
        location = "\(url.isSecure ? "https" : "http")://\(url.host):\(url.port)"
    }

    /// API v2's error code for a missing key.
    private static let keyNotFound: Int64 = 100
    private static let keyExists: Int64 = 105

    func size() throws(RegistryRequestError) -> String? {
        let response = try sendRequest("GET", "/_config/size")
        guard response["errorCode"]?.integer != Self.keyNotFound else { return nil }
        guard let text = response["node"]?["value"]?.text else { throw notDiscoveryService }
        return text
    }

    func registrations() throws(RegistryRequestError) -> [Registration] {
        guard let node = try sendRequest("GET", "")["node"] else { throw notDiscoveryService }
        return (node["nodes"]?.elements ?? []).compactMap { node in
            // Hidden keys, such as _config, are not members.
            guard let id = node["key"]?.text?.split(separator: "/").last, !id.hasPrefix("_"),
                let text = node["value"]?.text, let order = node["createdIndex"]?.integer
            else { return nil }
            return Registration(id: String(id), text: text, order: order)
        }
    }

    func register(id: String, text: String) throws(RegistryRequestError) {
        let response = try sendRequest(
            "PUT", "/\(id)?prevExist=false", body: "value=\(text.percentEncoded(allowing: "-."))")
        guard let code = response["errorCode"]?.integer, code != Self.keyExists else { return }
        throw .permanent(.refused(response["message"]?.text ?? "error \(code)"))
    }

    func awaitRegistration(after order: Int64) {
        do throws(RegistryRequestError) {
            _ = try sendRequest(
                "GET", "?wait=true&recursive=true&waitIndex=\(order + 1)", timeoutsMax: 2)
        } catch {
            // Ignored: the next call of `registrations()` reports any lasting error.
        }
    }

    private var notDiscoveryService: RegistryRequestError {
        .permanent(.badEndpoint("\(location) responded, but is not a discovery service"))
    }

    private func sendRequest(
        _ method: String, _ path: String, body: String = "", timeoutsMax: Int = 1
    ) throws(RegistryRequestError) -> JSONValue {
        let target = ClientTarget(
            host: url.host, port: url.port, tls: url.isSecure ? ClientTLS() : nil)
        let response: HTTPClient.Response
        do throws(ClientError) {
            response = try HTTPClient.request(
                target, method, url.path + path,
                headers: [("Content-Type", "application/x-www-form-urlencoded")],
                body: Array(body.utf8), through: proxy, followsRedirects: true,
                timeoutsMax: timeoutsMax)
        } catch {
            throw RegistryRequestError(error)
        }
        guard response.status < 500 else {
            throw .unreachable("\(location) returned HTTP status \(response.status)")
        }
        do throws(JSONError) {
            return try JSONValue(response.body)
        } catch {
            throw notDiscoveryService
        }
    }
}
