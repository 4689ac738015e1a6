// CallFailure.swift: the error with which a call fails.
// Belongs here: the status that the client receives. Never here: error texts (ErrorMap.swift).

package import Calls
internal import Etcd
internal import Member
internal import Storage

package struct CallFailure: Error, Equatable {
    package let status: RPCStatus

    init(_ status: RPCStatus) {
        self.status = status
    }

    init(_ error: EtcdError) {
        status = error.status
    }

    /// Maps a storage error during a read to the status that the client gets instead of possibly wrong data.
    init(_ error: StorageError) {
        switch error {
        case .corrupt, .corruptPage: status = EtcdError.corrupt.status
        case .tooLarge: status = EtcdError.responseTooLarge.status
        case .queueFull, .recovering, .changedInMemory, .busy:
            status = EtcdError.tooManyRequests.status
        case .disk, .unreadablePage, .incompatible, .sqlite, .unfinished, .occupied,
            .logDirectoryMismatch,
            .logDivergence:
            status = error.unavailableStatus
        }
    }
}
