// WatchHub+Progress.swift: progress notifications, which report the revision that watches have reached.
// Belongs here: requested and periodic notifications. Never here: events (WatchHub+Send.swift).
// Source: Rules.md W14-W16.

internal import Etcd
internal import Member
internal import Storage

extension WatchHub {
    /// Responds to a progress request once all the stream's watches reach the newest revision (Rules.md W15, W16).
    ///
    /// etcd responds at once if the watches have caught up, and otherwise never. Here the request waits instead: even a
    /// new watch lags until this loop receives the newest events, and the client might not ask again. Kubernetes
    /// depends on the response: before each list, it reads the newest revision and waits for progress to reach it.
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

    /// Above this many watches on a stream, requests are coalesced, because each request has to visit every watch.
    private static let immediateProgressWatchesMax = 256

    private func requestProgress(through newest: Int64, on stream: WatchStream) {
        let hasFutureWatch = stream.watchers.contains { $0.nextRevision > newest + 1 }
        guard !stream.watchers.isEmpty, !hasFutureWatch else { return }
        if stream.progressRequested == nil { progressRequests.append(stream) }
        stream.progressRequested = max(newest, stream.progressRequested ?? 0)
        respondToProgressRequests()
    }

    /// Responds to the streams whose watches have all caught up; a stream's pending requests share one response.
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
            defer { watcher.hasRecentEvents = false }
            var hasBegun = watcher.nextRevision <= delivered + 1
            #if SIMULATION
                if ServerBug.futureWatchTold.isPlanted { hasBegun = true }
            #endif
            guard !watcher.hasRecentEvents, hasBegun,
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
