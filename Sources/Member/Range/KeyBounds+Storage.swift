// KeyBounds+Storage.swift: converts the bounds of a request for Storage.
// Belongs here: that conversion, so that Etcd need not import Storage. Never here: validation (KVValidation.swift).

internal import Etcd
internal import Storage

extension KeyBounds {
    /// Passes the bounds to `body` as the raw buffers that Storage expects.
    @inline(__always)
    func withBounds<Result, Failure: Error>(
        _ body: (UnsafeRawBufferPointer, RangeEnd) throws(Failure) -> Result
    ) throws(Failure) -> Result {
        try start.withUnsafeBytes { (key) throws(Failure) -> Result in
            switch end {
            case .single: return try body(key, .single)
            case .unbounded: return try body(key, .unbounded)
            case .before(let bytes):
                return try bytes.withUnsafeBytes { (end) throws(Failure) -> Result in
                    try body(key, .before(end))
                }
            }
        }
    }
}
