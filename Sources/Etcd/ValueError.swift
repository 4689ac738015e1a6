// ValueError.swift: what is wrong with a value that somebody typed.
// Belongs here: the answer of every parser of one value. Never here: which setting it was (ConfigurationError.swift).

/// What a value's parser says of a value it does not take: only what it expected.
package struct ValueError: Error, Equatable {
    /// Completes the sentence "expected …".
    package let expected: String

    package init(expected: String) {
        self.expected = expected
    }
}
