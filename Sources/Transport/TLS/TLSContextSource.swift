// TLSContextSource.swift: provides the TLS context for new connections, and rebuilds it when its files change.
// Belongs here: detecting changed files. Never here: their contents (TLSContext.swift).
// etcd rereads its certificates and revocation lists for each handshake, so operators replace them under a running
// server. CAs, which etcd reads only once, are reloaded here too.

import Synchronization

final class TLSContextSource: Sendable {
    private struct State {
        var context: TLSContext
        var stamps: [FileStamp]
        var checkedNanoseconds: Int64
        /// Why the current files failed to load, in whole or in part; nil if they loaded.
        var failure: String?
        /// When certificate problems were last reported; the first check sets it, since the server reported at startup.
        var reportedNanoseconds: Int64?
    }

    private let configuration: TLSConfiguration
    private let purpose: TLSPurpose
    private let report: @Sendable (TransportEvent) -> Void
    private let state: Mutex<State>

    init(
        _ configuration: TLSConfiguration, purpose: TLSPurpose = .clients,
        report: @escaping @Sendable (TransportEvent) -> Void
    ) throws(TransportError) {
        self.configuration = configuration
        self.purpose = purpose
        self.report = report
        let stamps = Self.stamps(configuration)
        let context = try TLSContext(configuration, purpose: purpose)
        state = Mutex(State(context: context, stamps: stamps, checkedNanoseconds: .min))
        for text in context.warnings { report(.certificateWarning(text)) }
    }

    /// The names that client certificates must match.
    var rules: CertificateRules { CertificateRules(hostnames: configuration.allowedHostnames) }

    /// The context for a connection that begins at `now`; files are checked at most once per second.
    func current(at now: Int64) -> TLSContext {
        state.withLock { state in
            let isChecked = state.checkedNanoseconds != .min
            if isChecked && now - state.checkedNanoseconds < Limits.certificateCheckNanoseconds {
                return state.context
            }
            state.checkedNanoseconds = now
            let lastReport = state.reportedNanoseconds ?? now
            state.reportedNanoseconds = lastReport
            let isNew = reload(&state)
            guard isNew || now - lastReport >= Limits.certificateReportNanoseconds else {
                return state.context
            }
            state.reportedNanoseconds = now
            if let failure = state.failure { report(.certificateReloadFailed(reason: failure)) }
            if let certificate = state.context.certificate,
                let text = CertificateExpiry.warning(
                    of: certificate, from: configuration.certificateFile)
            {
                report(.certificateWarning(text))
            }
            return state.context
        }
    }

    /// Reloads the files if they changed or previously failed to load; returns whether the files or the error changed.
    private func reload(_ state: inout State) -> Bool {
        let stamps = Self.stamps(configuration)
        let isChanged = stamps != state.stamps
        // Retry after a failure even if the stamps are equal, since fixing a file's owner or mode does not change them.
        guard isChanged || state.failure != nil else { return false }
        state.stamps = stamps
        var loaded: TLSContext?
        var failure: String?
        do throws(TransportError) {
            let context = try TLSContext(configuration, purpose: purpose, previous: state.context)
            loaded = context
            failure = context.keyPairError?.description
        } catch {
            failure = error.description
        }
        // If a retry changed nothing, keep the old context: connections retain theirs, so new ones would accumulate.
        guard isChanged || failure != state.failure else { return false }
        state.failure = failure
        if failure == nil {
            report(.certificatesReloaded(file: configuration.certificateFile))
        }
        if let loaded {
            state.context = loaded
            for text in loaded.warnings { report(.certificateWarning(text)) }
        }
        return true
    }

    private static func stamps(_ configuration: TLSConfiguration) -> [FileStamp] {
        let paths = [
            configuration.certificateFile, configuration.keyFile, configuration.trustedCAFile,
            configuration.revocationFile, configuration.guestCAFile,
        ]
        return paths.compactMap { $0 }.map { FileStamp(path: $0) }
    }
}
