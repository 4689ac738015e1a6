// CommandError.swift: why a command failed; also used by the startup steps that the server shares with commands.
// Belongs here: the cases, their messages and exit statuses. Never here: detecting a failure (the commands).

internal import Member
package import Storage

/// Why a command failed; the message tells the user what to do.
package enum CommandError: Error, Equatable, CustomStringConvertible {
    /// The command line is wrong: exit status 2.
    case usage(String)
    /// The command refuses the operation, for the given reason.
    case refused(String)
    case corrupt(file: String, reason: String)
    /// The store that is read or written failed.
    case store(StorageError, directory: String)

    package var description: String {
        switch self {
        case .usage(let text), .refused(let text): text
        case .corrupt(let file, let reason): "\(file): \(reason)"
        case .store(let error, let directory):
            error.advice(on: directory)
        }
    }

    package var exitStatus: Int32 {
        if case .usage = self { return 2 }
        return 1
    }
}

/// Runs a storage operation and converts its error to `CommandError.store`.
package func withStorageErrors<Result>(
    in directory: String, _ body: () throws(StorageError) -> Result
) throws(CommandError) -> Result {
    do throws(StorageError) {
        return try body()
    } catch {
        throw .store(error, directory: directory)
    }
}

/// Runs an operation on one file and converts any error to `CommandError.corrupt`.
package func withFileErrors<Result, Failure: Error>(
    _ file: String, _ body: () throws(Failure) -> Result
) throws(CommandError) -> Result {
    do throws(Failure) {
        return try body()
    } catch {
        throw .corrupt(file: file, reason: "\(error)")
    }
}

/// Runs `body`, and refuses with the description of its error.
package func refusingOnError<Result>(_ body: () throws -> Result) throws(CommandError) -> Result {
    do { return try body() } catch { throw .refused("\(error)") }
}
