// JWTKeySource.swift: the keys of --auth-token, reloaded when their files change.
// Belongs here: detecting changes. Never here: reading keys (JWTSetting+Keys.swift), tokens (Member/Auth).
// As with certificates (Transport/TLS/TLSContextSource.swift), the files are checked on use, at most once a second. A
// half-written HMAC secret would parse as a valid key, so changed files are read only after they have been stable for a
// second. If the new keys are unusable, the old keys stay in use. A writer that may pause for longer than a second must
// replace the file by renaming.

internal import Host
internal import Logging
internal import Member
internal import Settings
internal import Synchronization
internal import Transport

/// Provides the current JWT keys; thread-safe.
final class JWTKeySource: Sendable {
    private struct State {
        var keys: JWTKeys
        var stamps: [FileStamp]
        /// The stamps from the previous check, if the files had changed too recently to be read.
        var unsettled: [FileStamp]?
        var checkedNanoseconds: UInt64 = 0
    }

    private static let checkNanoseconds: UInt64 = 1_000_000_000
    private let setting: JWTSetting
    private let logger: Logger
    private let fileClock: @Sendable () -> FileStamp.Time
    private let state: Mutex<State>

    /// - Parameter fileClock: the clock against which the files' modification times are compared.
    init(
        setting: JWTSetting, logger: Logger,
        fileClock: @escaping @Sendable () -> FileStamp.Time = { FileStamp.now }
    ) throws(ConfigurationError) {
        self.setting = setting
        self.logger = logger
        self.fileClock = fileClock
        let stamps = Self.stamps(setting, at: fileClock())
        state = Mutex(State(keys: try setting.keys(), stamps: stamps))
    }

    /// Returns the keys, after reloading them if needed; `now` is monotonic time in nanoseconds.
    func current(at now: UInt64) -> JWTKeys {
        state.withLock { state in
            guard now >= state.checkedNanoseconds + Self.checkNanoseconds else { return state.keys }
            state.checkedNanoseconds = now
            let stamps = Self.stamps(setting, at: fileClock())
            let former = state.unsettled.take()
            guard stamps != state.stamps else { return state.keys }
            // Reload at once if the change is old enough, so that the first check after an idle period does not accept
            // tokens of the old keys. Otherwise wait until two consecutive checks see the same stamps.
            guard stamps == former || stamps.allSatisfy(\.isSettled) else {
                state.unsettled = stamps
                return state.keys
            }
            let result = Result { () throws(ConfigurationError) in try setting.keys() }
            // If the files changed during the read, retry at a later check.
            guard Self.stamps(setting, at: fileClock()) == stamps else { return state.keys }
            state.stamps = stamps
            switch result {
            case .success(var keys):
                keys.generation = state.keys.generation + 1
                state.keys = keys
                logger.info(
                    "reloaded the --auth-token keys; tokens signed with other keys are no longer valid"
                )
            case .failure(let error):
                logger.error(
                    "cannot reload the --auth-token keys; the old keys stay in use",
                    metadata: ["error": "\(error)"])
            }
            return state.keys
        }
    }

    private static func stamps(_ setting: JWTSetting, at time: FileStamp.Time) -> [FileStamp] {
        [setting.publicKeyFile, setting.privateKeyFile].filter { !$0.isEmpty }.map {
            FileStamp(path: $0, at: time)
        }
    }
}
