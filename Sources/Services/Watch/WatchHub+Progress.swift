// WatchHub+Progress.swift: tells clients up to which revision their watches have seen everything.
// Belongs here: requested and periodic notifications. Never here: events (WatchHub+Send.swift).
// Source: Rules.md W14-W16.

internal import Etcd
internal import Member
internal import Storage

extension WatchHub {
    /// Tells the client how far it has seen everything, as soon as all its watches have (W15, W16).
    ///
    /// etcd answers at once or never. Here a watch from now on has caught up only once this loop has been
    /// handed the newest events, and a client that asked before that may not ask again. It may have read the newest
    /// state just now, and wait for the word that its watches are as far: Kubernetes does before each list.
    func progress(on stream: WatchStream) throws(StorageError) {
        let newest = max(try store.state().revision, delivered ?? 0)
        guard stream.watchers.count > Self.immediateProgressWatchesMax else {
            return requestProgress(through: newest, on: stream)
        }
        guard exchange(&stream.postponedProgress, with: newest) == nil else { return }
        environment.step { [self] in
            guard let newest = stream.postponedProgress.take(), stream.call.isOpen else { return }
            requestProgress(through: newest, on: stream)
        }
    }

    /// A request visits every watch, so on a stream with more, pipelined requests share one response.
    private static let immediateProgressWatchesMax = 256

    private func requestProgress(through newest: Int64, on stream: WatchStream) {
        let hasFutureWatch = stream.watchers.contains { $0.nextRevision > newest + 1 }
        guard !stream.watchers.isEmpty, !hasFutureWatch else { return }
        if stream.progressRequested == nil { progressRequests.append(stream) }
        stream.progressRequested = max(newest, stream.progressRequested ?? 0)
        respondToProgressRequests()
    }

    /// Answers those who asked for progress and whose watches have all caught up.
    ///
    /// Requests of one stream that wait together have one answer.
    func respondToProgressRequests() {
        progressRequests.removeAll { stream in
            guard let wanted = stream.progressRequested else { return true }
            guard let delivered, delivered >= wanted else { return false }
            var canRespond = stream.watchers.allSatisfy {
                $0.isLive && $0.nextRevision <= delivered + 1
            }
            #if SIMULATION
                if ServerBug.progressOvertakes.isPlanted { canRespond = true }
            #endif
            guard canRespond else { return false }
            stream.progressRequested = nil
            send(WatchResponseHead(header: header(delivered), watchID: -1), to: stream)
            return true
        }
    }

    func scheduleProgress() {
        guard !isProgressScheduled, progressWatchers > 0 else { return }
        isProgressScheduled = true
        environment.after(milliseconds: progressMilliseconds) { [self] in
            isProgressScheduled = false
            notifyProgress()
            scheduleProgress()
        }
    }

    private func notifyProgress() {
        #if SIMULATION
            if ServerBug.progressNeverTold.isPlanted { return }
        #endif
        guard let delivered else { return }
        forEachLiveWatcher { watcher in
            guard watcher.wantsProgress else { return }
            defer { watcher.wasSent = false }
            var hasBegun = watcher.nextRevision <= delivered + 1
            #if SIMULATION
                if ServerBug.futureWatchTold.isPlanted { hasBegun = true }
            #endif
            guard !watcher.wasSent, hasBegun,
                !watcher.stream.isCongested
            else { return }
            #if SIMULATION
                if ServerBug.progressTooEarly.isPlanted {
                    return send(
                        WatchResponseHead(header: header(delivered + 1), watchID: watcher.id),
                        to: watcher.stream)
                }
            #endif
            send(
                WatchResponseHead(header: header(delivered), watchID: watcher.id),
                to: watcher.stream)
        }
    }
}
