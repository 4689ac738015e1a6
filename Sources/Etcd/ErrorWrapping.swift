// ErrorWrapping.swift: converts the errors of one component to those of its caller.
// Belongs here: conversions that fit any error type. Never here: messages (NodeError.swift, CommandError.swift).

/// Runs `body`, and wraps its error, usually in an enum case of the caller's error type.
package func wrappingErrors<Result, Cause: Error, Failure: Error>(
    in wrap: (Cause) -> Failure, _ body: () throws(Cause) -> Result
) throws(Failure) -> Result {
    do throws(Cause) { return try body() } catch { throw wrap(error) }
}
