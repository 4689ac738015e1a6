// ValueError.swift: the error for a malformed user-supplied value.
// Belongs here: the error that all value parsers throw. Never here: the setting's name (ConfigurationError.swift).

package struct ValueError: Error, Equatable {
    /// Completes the sentence "expected …".
    package let expected: String

    package init(expected: String) {
        self.expected = expected
    }
}
