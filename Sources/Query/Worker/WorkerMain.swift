// WorkerMain.swift: the worker's side of the worker protocol: executes one job on pages from the member.
// Belongs here: the worker's loop. Never here: its process and resource limits (Server/QueryWorker).

internal import Etcd
internal import Storage

/// The entry points of a query worker.
package enum WorkerMain {
    /// Initializes SQLite, which reads the random seed and the time zone; afterwards no query needs a file.
    ///
    /// - Returns: whether it succeeded.
    package static func prepare() -> Bool {
        do throws(StorageError) {
            try Connection(path: ":memory:").execute(
                "SELECT random(), datetime(0, 'unixepoch', 'localtime')")
            return true
        } catch {
            return false
        }
    }

    /// Executes the job that the member sends; returns false if no result could be delivered.
    package static func serve(_ member: any WorkerStream) -> Bool {
        guard let bytes = member.receive(.job) else { return false }
        let job: QueryJob
        do throws(WireError) {
            job = try QueryJob(decoding: bytes)
        } catch {
            return false
        }
        // The member cancels a query by killing its worker.
        let engine = QueryEngine(job, on: RemotePages(member, pageCount: job.pageCount)) { true }
        func fail(_ kind: WorkerFrame.Kind, _ reason: String) -> Bool {
            WorkerFrame(kind: kind, payload: Array(reason.utf8.prefix(WorkerFrame.reasonBytesMax)))
                .write(
                    to: member)
        }
        do throws(QueryFailure) {
            while let part = try engine.next() {
                guard WorkerFrame(kind: .part, payload: part).write(to: member) else {
                    return false
                }
            }
            return WorkerFrame(kind: .done).write(to: member)
        } catch {
            switch error {
            case .refused(let reason): return fail(.refused, reason)
            case .limitExceeded(let reason): return fail(.limitExceeded, reason)
            case .tooMany, .stopped, .crashed, .unavailable, .store: return false
            }
        }
    }
}

/// The pinned state, read through the member.
private final class RemotePages: PageSource {
    private let member: any WorkerStream
    let pageCount: UInt32

    init(_ member: any WorkerStream, pageCount: UInt32) {
        self.member = member
        self.pageCount = pageCount
    }

    func read(from first: UInt32, count: Int) throws(QueryFailure) -> [UInt8] {
        let request = WorkerFrame.bytes(of: first) + WorkerFrame.bytes(of: UInt32(count))
        guard WorkerFrame(kind: .read, payload: request).write(to: member),
            let pages = member.receive(.pages)
        else {
            throw .stopped
        }
        return pages
    }
}

extension WorkerStream {
    /// The payload of the member's next frame; nil if the member is gone or the frame is of another kind.
    fileprivate func receive(_ kind: WorkerFrame.Kind) -> [UInt8]? {
        guard let header = read(count: WorkerFrame.headerBytes), header[0] == kind.rawValue else {
            return nil
        }
        return read(count: WorkerFrame.number(in: header, at: 1))
    }
}
