// RequestFailure.swift: whether a failure affects one request or its whole batch.
// Belongs here: the two kinds of failure. Never here: error messages (ErrorMap.swift).

package import Etcd
package import Storage

/// Why a request was not executed.
package enum RequestFailure: Error, Equatable, Sendable {
    /// The request is refused; its batch continues, or is discarded if the request had already changed keys.
    case refused(EtcdError)
    /// The store failed: the whole batch is discarded, and for some errors the process stops.
    case store(StorageError)
}

/// Runs `body`, and rethrows its `StorageError` as `RequestFailure.store`.
@inline(__always)
package func storing<Result>(
    _ body: () throws(StorageError) -> Result
) throws(RequestFailure) -> Result {
    do throws(StorageError) {
        return try body()
    } catch {
        throw .store(error)
    }
}

/// Runs `check`, and rethrows its `EtcdError` as `RequestFailure.refused`.
package func refusing<Result>(
    _ check: () throws(EtcdError) -> Result
) throws(RequestFailure) -> Result {
    do throws(EtcdError) {
        return try check()
    } catch {
        throw .refused(error)
    }
}
