// HealthService.swift: gRPC's own service for health checks.
// Belongs here: its three methods. Never here: /health (Server/HTTP). Source: Rules.md G16.

internal import Etcd

/// Whether this server serves: whoever gets an answer knows.
final class HealthService {
    private let replicaClient: ReplicaClient

    init(_ replicaClient: ReplicaClient) { self.replicaClient = replicaClient }

    var handlers: [Method: MethodHandler] {
        [
            .healthCheck: MethodHandler(check), .healthWatch: MethodHandler(watch),
            .healthList: MethodHandler(list),
        ]
    }

    /// How all services are: there is one entry, the server's.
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
        writer.healthCheckResponse(.serving)
        replicaClient.complete(call, writer.take())
    }

    /// Says how a service is and stays open: as long as this process answers, that does not change.
    private func watch(
        _ call: any ServiceCall, _ request: HealthCheckRequest
    ) throws(CallFailure) {
        var writer = ProtoWriter()
        writer.healthCheckResponse(request.service.isEmpty ? .serving : .serviceUnknown)
        call.send(writer.take())
    }
}
