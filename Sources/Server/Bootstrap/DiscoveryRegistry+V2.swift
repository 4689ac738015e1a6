// DiscoveryRegistry+V2.swift: a client for a discovery service with API v2, such as the former public one.
// Belongs here: its requests and responses. Never here: when they are sent (DiscoveryRegistry.swift).
// Source: etcd's discovery service protocol: URL/_config/size, and one key per member below URL.

internal import Etcd
internal import Settings
internal import Transport

/// The v2 directory of one discovery token.
struct V2DiscoveryRegistry: DiscoveryRegistry {
    private let url: WebURL
    private let proxy: ClientTarget?
    let place: String

    init(_ url: WebURL, through proxy: WebURL?) {
        self.url = url
        self.proxy = proxy.map { ClientTarget(host: $0.host, port: $0.port) }
        place = "\(url.isSecure ? "https" : "http")://\(url.host):\(url.port)"
    }

    /// What API v2 says of a key that there is not.
    private static let keyNotFound: Int64 = 100
    private static let keyExists: Int64 = 105

    func size() throws(RegistryFault) -> String? {
        let answer = try ask("GET", "/_config/size")
        guard answer["errorCode"]?.integer != Self.keyNotFound else { return nil }
        guard let text = answer["node"]?["value"]?.text else { throw foreign }
        return text
    }

    func registrations() throws(RegistryFault) -> [Registration] {
        guard let node = try ask("GET", "")["node"] else { throw foreign }
        return (node["nodes"]?.elements ?? []).compactMap { node in
            // Hidden ones, such as _config, are no members.
            guard let id = node["key"]?.text?.split(separator: "/").last, !id.hasPrefix("_"),
                let text = node["value"]?.text, let order = node["createdIndex"]?.integer
            else { return nil }
            return Registration(id: String(id), text: text, order: order)
        }
    }

    func register(id: String, text: String) throws(RegistryFault) {
        let answer = try ask(
            "PUT", "/\(id)?prevExist=false", body: "value=\(text.percentEncoded(sparing: "-."))")
        guard let code = answer["errorCode"]?.integer, code != Self.keyExists else { return }
        throw .final(.refused(answer["message"]?.text ?? "error \(code)"))
    }

    func awaitRegistration(after order: Int64) {
        do throws(RegistryFault) {
            _ = try ask("GET", "?wait=true&recursive=true&waitIndex=\(order + 1)", waits: 2)
        } catch {
            // The list tells what is wrong, if anything is.
        }
    }

    private var foreign: RegistryFault {
        .final(.foreign("\(place) responded, but is not a discovery service"))
    }

    private func ask(
        _ method: String, _ path: String, body: String = "", waits: Int = 1
    ) throws(RegistryFault) -> JSONValue {
        let target = ClientTarget(
            host: url.host, port: url.port, tls: url.isSecure ? ClientTLS() : nil)
        let answer: HTTPClient.Answer
        do throws(ClientError) {
            answer = try HTTPClient.ask(
                target, method, url.path + path,
                headers: [("Content-Type", "application/x-www-form-urlencoded")],
                body: Array(body.utf8), through: proxy, followsRedirects: true, waits: waits)
        } catch {
            throw RegistryFault(error)
        }
        guard answer.status < 500 else {
            throw .unreachable("\(place) returned HTTP status \(answer.status)")
        }
        do throws(JSONError) {
            return try JSONValue(answer.body)
        } catch {
            throw foreign
        }
    }
}
