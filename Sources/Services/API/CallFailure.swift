// CallFailure.swift: why a call ends without its answer.
// Belongs here: the status that its client gets. Never here: the texts of errors (ErrorMap.swift).

package import Calls
internal import Etcd
internal import Storage

/// Why a call ends without its answer.
package struct CallFailure: Error, Equatable {
    package let status: RPCStatus

    init(_ status: RPCStatus) {
        self.status = status
    }

    init(_ error: EtcdError) {
        status = error.status
    }

    /// An error of the store that a read met: only what is known to be right is served.
    init(_ error: StorageError) {
        switch error {
        case .corrupt, .corruptPage: status = EtcdError.corrupt.status
        case .tooLarge: status = EtcdError.responseTooLarge.status
        case .queueFull, .recovering, .changedInMemory, .busy:
            status = EtcdError.tooManyRequests.status
        case .disk, .incompatible, .sqlite, .unfinished, .occupied, .logDirectoryMismatch, .logDivergence:
            status = RPCStatus(.unavailable, "etcdserver: the store cannot be read: \(error)")
        }
    }
}
