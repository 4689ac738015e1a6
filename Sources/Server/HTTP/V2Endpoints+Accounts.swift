// V2Endpoints+Accounts.swift: users and roles over API v2, /v2/auth.
// Belongs here: paths, methods and headers. Never here: executing requests (Services/V2, V2Store).
// Source: the responses of etcd 3.5.

internal import Calls
internal import Etcd
internal import Member
internal import Services
internal import Transport
internal import V2Store

extension V2Endpoints {
    /// - Parameter path: the decoded path after /v2/auth.
    func serveAccounts(_ exchange: V2Exchange, path: [UInt8]) {
        let authPath = V2Path(.auth, text: path)
        let names = authPath.names.map { String(decoding: $0, as: UTF8.self) }
        switch (names.first, V2Account(authPath)) {
        case ("enable", _) where path == Array("/enable".utf8): serve(exchange, .authEnabled)
        case ("users", let account?), ("roles", let account?): serve(exchange, account)
        case ("users", nil), ("roles", nil): exchange.respond(400, message: "Invalid path")
        default: exchange.respond(404, text: "404 page not found")
        }
    }

    private func serve(_ exchange: V2Exchange, _ account: V2Account) {
        let isList = account == .users || account == .roles
        guard isList ? exchange.isAllowed("GET") : exchange.isAllowed("GET", "PUT", "DELETE")
        else { return }
        let method = exchange.request.method
        let body = exchange.request.body
        let isRead = method == "GET"
        admit(exchange, isPublic: isRead && account == .authEnabled) { [self] client in
            guard !isRead else {
                exchange.call = router.readV2(account, by: client) { exchange.respond($0) }
                return
            }
            exchange.call = router.changeV2(account, method == "PUT" ? body : nil, by: client) {
                exchange.respond($0)
            }
        }
    }

    /// Calls `next` if the client has the v2 role "root" or v2 auth does not apply; otherwise refuses the request.
    func admitRoot(
        _ exchange: V2Exchange, _ client: V2Client, _ next: @escaping () -> Void
    ) {
        let check = router.checkV2(.root, by: client) { result in
            guard exchange.isOpen else { return }
            switch result {
            case .success(let response):
                guard let refusal = response.refusal else { return next() }
                exchange.respond(refusal.status, message: refusal.text)
            case .failure(let status): exchange.respond(500, message: status.message)
            }
        }
        if let check, check.isOpen { exchange.call = check }
    }
}

extension V2Exchange {
    /// Responds in the format of the /v2/auth endpoints.
    fileprivate func respond(_ result: Result<V2Response, RPCStatus>) {
        guard isOpen else { return }
        switch result {
        case .failure(let status):
            respond(status.code == .invalidArgument ? 400 : 500, message: status.message)
        case .success(let response):
            if let refusal = response.refusal {
                return respond(refusal.status, message: refusal.text)
            }
            if let error = response.error { return refuse(error) }
            respond(response.isCreated ? 201 : 200, response.body.array, [clusterHeader])
        }
    }
}
