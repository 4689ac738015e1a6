// LongReads+Cold.swift: keeps long reads from waiting for the disk on their event loop.
// Belongs here: interrupting a list, and moving a scan's steps to a thread. Never here: the steps (LongReads.swift).
// Source: Architecture.md, "Cold reads".

internal import Member
internal import Storage

/// One step of a hash or a snapshot, which another thread runs.
final class DetachedStep: @unchecked Sendable {
    // @unchecked Sendable: that thread owns `body`, all that it uses, and `result`, until it calls back to the loop.
    fileprivate var body: (() throws(StorageError) -> Bool)?
    fileprivate var result = Result<Bool, StorageError>.success(false)
    /// Whether the read was ended meanwhile; only the loop uses this.
    var isCanceled = false
}

extension LongReads {
    /// Runs a step of a list; nil if it stopped at an uncached page, in which case it is scheduled again later.
    func attempt<Value>(
        _ read: LongRead, _ operation: RangeOperation, on reader: KeyReader,
        _ step: () throws(StorageError) -> Value
    ) throws(StorageError) -> Value? {
        switch try reader.connection.attempt(waits: read.cold?.waits ?? false, step) {
        case .done(let value):
            read.cold?.advanced()
            return .some(value)
        case .uncached(let page):
            let cold = read.cold ?? ColdRead(awaitsPreload: true)
            read.cold = cold
            cold.fetch(
                page, ahead: try operation.rewind(), of: context.pages, on: context.environment
            ) { [self] in schedule(read) }
            return .none
        }
    }

    /// Runs a step of a scan of the whole store; nil if another thread runs it, and `advance` gets its result later.
    func scan(
        _ read: LongRead, _ body: @escaping () throws(StorageError) -> Bool
    ) throws(StorageError) -> Bool? {
        let cache = context.pages.fileCache
        let missesBefore = read.missesAtFirstStep ?? cache.misses
        read.missesAtFirstStep = missesBefore
        guard cache.state != .whole || cache.misses > missesBefore else { return try body() }
        let step = DetachedStep()
        step.body = body
        let work: @Sendable () -> Bool = {
            if let body = step.body { step.result = Result(catching: body) }
            return true
        }
        let isAccepted = context.environment.readDisk(.bulk, work) { [self] _ in
            // The step's statements must be released here, because their connection belongs to this loop again.
            step.body = nil
            read.detachedStep = nil
            guard !step.isCanceled else { return end(read) }
            advance(read, after: step.result)
        }
        guard isAccepted else { return try body() }
        read.detachedStep = step
        return nil
    }
}
