// JSONLimits.swift: limits for reading and writing messages as JSON.
// Belongs here: limits and their reasons. Never here: the size of a body (Transport).

/// Bounds that keep a hostile body from costing more than a small multiple of its size.
package enum JSONLimits {
    /// The maximum nesting of objects and arrays, including skipped values.
    ///
    /// A valid request needs at most one object and one array per level of messages.
    package static let depthMax = 2 * WireLimits.messageDepthMax + 8

    /// The maximum length of a number literal; any 64-bit integer needs far less.
    package static let numberBytesMax = 64
}
