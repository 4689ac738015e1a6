// TLSContextSource.swift: the context for new connections, made again when its files change.
// Belongs here: noticing changed files. Never here: what is in them (TLSContext.swift).
// etcd reads its certificates anew for each handshake, so operators replace them under a running
// server; authorities and revocation lists, which etcd reads once, follow here too.

import Synchronization

final class TLSContextSource: Sendable {
    private struct State {
        var context: TLSContext
        var stamps: [FileStamp]
        var checkedNanoseconds: Int64
        /// Why the files as they are now were not loaded, or not all of them.
        var failure: String?
        /// When it was last told what is wrong with certificates; at its start the server does so for all ports.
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

    /// Which of the certificates of this context's clients may connect.
    var rules: CertificateRules { CertificateRules(hostnames: configuration.allowedHostnames) }

    /// The context for a connection that begins at `now`; files are looked at no more than once a
    /// second.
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

    /// Loads the files if they have changed, or could not be loaded; returns whether there is news.
    private func reload(_ state: inout State) -> Bool {
        let stamps = Self.stamps(configuration)
        let isChanged = stamps != state.stamps
        // What keeps a file from being read, such as its owner, does not show in its stamp.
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
        // Connections keep the context that they began with: a new one each second would add up.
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
            configuration.revocationFile,
        ]
        return paths.compactMap { $0 }.map { FileStamp(path: $0) }
    }
}
