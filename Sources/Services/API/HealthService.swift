// HealthService.swift: the standard gRPC health service.
// Belongs here: its three methods. Never here: /health (Server/HTTP). Source: Rules.md G16.

internal import Etcd
internal import Member

/// Reports the server as serving, unless it turns clients away.
final class HealthService {
    private let replicaClient: ReplicaClient

    private let status: SharedStatus

    init(replicaClient: ReplicaClient, status: SharedStatus) {
        self.replicaClient = replicaClient
        self.status = status
    }

    var handlers: [Method: MethodHandler] {
        [
            .healthCheck: MethodHandler(check), .healthWatch: MethodHandler(watch),
            .healthList: MethodHandler(list),
        ]
    }

    /// Lists a single entry, which stands for the whole server.
    private func list(_ call: any ServiceCall) {
        var writer = ProtoWriter()
        writer.healthListResponse([("", .serving)])
        replicaClient.complete(call, writer.take())
    }

    private func check(
        _ call: any ServiceCall, _ request: HealthCheckRequest
    ) throws(CallFailure) {
        guard request.service.isEmpty else { throw CallFailure(.unknownHealthService) }
        var writer = ProtoWriter()
        writer.healthCheckResponse(status.health.turnsClientsAway ? .notServing : .serving)
        replicaClient.complete(call, writer.take())
    }

    /// Sends the status once and leaves the stream open: a member that stops serving closes the connection.
    private func watch(
        _ call: any ServiceCall, _ request: HealthCheckRequest
    ) throws(CallFailure) {
        var writer = ProtoWriter()
        writer.healthCheckResponse(request.service.isEmpty ? .serving : .serviceUnknown)
        call.send(writer.take())
    }
}
