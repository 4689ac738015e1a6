// WorkerSession.swift: the member's side of the worker protocol: serves pages and collects response messages.
// Belongs here: validating what a worker sends. Never here: SQL.
// Invariant: a worker is untrusted. Every length and page number is checked before it is used, the member does not
// parse response messages, and a worker cannot fake a storage error.

final class WorkerSession: QueryExecution {
    private static let violation = QueryFailure.crashed(
        "the worker process of the query sent an invalid message and was killed")

    private let pages: any PageSource
    private let worker: any QueryWorker

    init(_ job: QueryJob, on pages: any PageSource, in worker: any QueryWorker) throws(QueryFailure)
    {
        self.pages = pages
        self.worker = worker
        try worker.start()
        try send(WorkerFrame(kind: .job, payload: job.encoded()))
    }

    func next() throws(QueryFailure) -> [UInt8]? {
        while true {
            let frame = try receive()
            switch frame.kind {
            case .read: try sendPages(frame.payload)
            case .part: return frame.payload
            case .done: return nil
            case .refused: throw .refused(frame.payload.withUnsafeBytes(QueryFailure.reason))
            case .limitExceeded:
                throw .limitExceeded(frame.payload.withUnsafeBytes(QueryFailure.reason))
            case .job, .pages: throw Self.violation
            }
        }
    }

    private func sendPages(_ request: [UInt8]) throws(QueryFailure) {
        guard request.count == 8 else { throw Self.violation }
        let first = WorkerFrame.number(in: request, at: 0)
        let count = WorkerFrame.number(in: request, at: 4)
        guard first >= 1, (1...ReadAhead.batchPagesMax).contains(count),
            first + count - 1 <= Int(pages.pageCount)
        else { throw Self.violation }
        try send(
            WorkerFrame(kind: .pages, payload: try pages.read(from: UInt32(first), count: count)))
    }

    private func send(_ frame: WorkerFrame) throws(QueryFailure) {
        guard frame.write(to: worker) else { throw worker.exitReason() }
    }

    private func receive() throws(QueryFailure) -> WorkerFrame {
        guard let header = worker.read(count: WorkerFrame.headerBytes) else {
            throw worker.exitReason()
        }
        let length = WorkerFrame.number(in: header, at: 1)
        guard let kind = WorkerFrame.Kind(rawValue: header[0]),
            let bytesMax = kind.bytesMaxFromWorker, length <= bytesMax, length > 0 || kind != .part
        else { throw Self.violation }
        guard let payload = worker.read(count: length) else { throw worker.exitReason() }
        return WorkerFrame(kind: kind, payload: payload)
    }
}
