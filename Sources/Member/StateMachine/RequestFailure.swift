// RequestFailure.swift: how far a failed request reaches.
// Belongs here: the two kinds. Never here: texts (ErrorMap.swift).

package import Etcd
package import Storage

/// Why a request was not carried out.
package enum RequestFailure: Error, Equatable, Sendable {
    /// The request is refused and nothing was written for it; others in its batch are untouched.
    case refused(EtcdError)
    /// The store failed: the whole batch is void, and for some errors the process stops.
    case store(StorageError)
}

/// Runs a piece of Storage under the typed errors of requests.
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

/// Runs a check under the typed errors of requests.
package func refusing<Result>(
    _ check: () throws(EtcdError) -> Result
) throws(RequestFailure) -> Result {
    do throws(EtcdError) {
        return try check()
    } catch {
        throw .refused(error)
    }
}
