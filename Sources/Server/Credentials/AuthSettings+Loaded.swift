// AuthSettings+Loaded.swift: builds the auth settings from the configuration.
// Belongs here: choosing the tokens. Never here: the flags (Settings), reading keys (JWTSetting+Keys.swift).

internal import Etcd
internal import Logging
internal import Machine
internal import Member
internal import Services
internal import Settings
internal import Storage

extension AuthSettings {
    /// Loads the keys that `--auth-token` names; the keys are reloaded whenever their files change.
    init(configuration: Configuration, logger: Logger) throws(ConfigurationError) {
        self.init()
        tokenTTLSeconds = UInt64(configuration.authTokenTTLSeconds)
        bcryptCost = configuration.bcryptCost
        trustsCertificates = configuration.clientCertAuth
        if configuration.servesStatusPage { anonymousMethods.append(.report) }
        if configuration.allowsAnonymousStatus { anonymousMethods += [.status, .memberList] }
        switch configuration.authToken {
        case .simple: tokens = .simple
        case .none: tokens = .none
        case .jwt(let setting):
            let source = try JWTKeySource(setting: setting, logger: logger)
            tokens = .jwt(
                JWTProvider(method: setting.method, lifetimeSeconds: setting.lifetimeSeconds) {
                    source.current(at: MonotonicClock.nanoseconds)
                })
        }
    }
}
