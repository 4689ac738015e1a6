// LabError.swift: the error for an invalid experiment, file or command line.
// Belongs here: the error type. Never here: validation.

/// An error with a message for the user.
package struct LabError: Error, CustomStringConvertible, Equatable {
    package let description: String

    package init(_ description: String) { self.description = description }
}
