// EventJournal.swift: keeps a member's recent events in memory and in a file, for `martlet events`.
// Belongs here: the threads, the file, and events of the process itself. Never here: what else counts as an event
// (EventSources.swift).
// No error in the file stops a member. Its modification time is renewed while the member runs, so that the next start
// can date a crash or a power failure.

internal import Diagnostics
internal import Etcd
internal import Glibc
internal import Logging
internal import Machine
internal import Member
internal import Offline
internal import Storage
internal import Synchronization

final class EventJournal: Sendable {
    private struct State {
        var log = EventLog.empty
        var isSaved = false
    }

    static let eventsMax = 1000
    /// How many events an ordinary report has.
    private static let reportedMax = 60
    private static let fileBytesMax = 1 << 20
    private static let tickNanoseconds: UInt64 = 1_000_000_000
    private static let pauseMillisecondsMin: Int64 = 2500

    let name: String
    private let path: String
    private let disk: any Disk
    private let warning: RateLimitedWarning
    private let state = Mutex(State())
    private let stopping = StopSignal()
    private let ended = StopSignal()

    private static var now: Int64 { WallClock.nanosecondsSince1970 / 1_000_000 }

    init(of name: String, in directory: DataDirectory, logger: Logger) {
        (self.name, path, disk) = (name, "\(directory.path)/\(FileName.events)", directory.disk)
        warning = RateLimitedWarning(logger, seconds: 3600)
        state.withLock { $0.log = resumed() }
    }

    /// The events in the file, and one for the time since the member last ran.
    private func resumed() -> EventLog {
        let boot = ProcessStatistics.text(of: "/proc/sys/kernel/random/boot_id")
        var (status, log, now) = (stat(), EventLog.empty, Self.now)
        if stat(path, &status) == 0,
            case .success(let bytes) = Result(catching: {
                try InputFile.contents(of: path, bytesMax: Self.fileBytesMax)
            })
        {
            log = EventLog(valid: bytes) ?? .empty
        }
        let last = min(
            now, Int64(status.st_mtim.tv_sec * 1000 + status.st_mtim.tv_nsec / 1_000_000))
        for index in log.events.indices where log.events[index].isOngoing {
            log.events[index].end = max(last, log.events[index].start)
        }
        let event =
            if log.events.isEmpty {
                MemberEvent(
                    .started, of: name, "started, and began to record events", start: now, end: now)
            } else if log.stopReason.isEmpty {
                MemberEvent(
                    .crashed, of: name,
                    log.boot == boot ? "crashed or was killed" : "lost power, or its host crashed",
                    start: last, end: now)
            } else {
                MemberEvent(.stopped, of: name, log.stopReason, start: last, end: now)
            }
        log.events.append(event)
        (log.boot, log.stopReason) = (boot, "")
        return log
    }

    /// Records a moment; it never waits for the disk.
    func add(_ kind: MemberEvent.Kind, of member: String? = nil, _ text: String) {
        let now = Self.now
        let event = MemberEvent(kind, of: member ?? name, text, start: now, end: now)
        change { $0.events.append(event) }
    }

    func log(isComplete: Bool = false) -> EventLog {
        var log = state.withLock { $0.log }
        log.boot = ""
        log.keep(isComplete ? Self.eventsMax : Self.reportedMax)
        return log
    }

    private func change(_ body: (inout EventLog) -> Void) {
        state.withLock { state in
            body(&state.log)
            state.log.keep(Self.eventsMax)
            state.isSaved = false
        }
    }

    /// - Parameter conditions: returns the events that apply now, each with the milliseconds by which it was noticed
    ///   late in `start`.
    func start(_ conditions: @escaping @Sendable () -> [MemberEvent]) {
        // The file has a thread of its own, because events must go on while the disk hangs.
        _ = SystemThread { [self] in
            repeat {
                save()
            } while stopping.pause(
                until: MonotonicClock.nanoseconds + 2 * Self.tickNanoseconds)
            save()
            ended.trigger()
        }
        _ = SystemThread { [self] in
            var (ongoing, last) = ([MemberEvent](), BootClock.milliseconds)
            while stopping.pause(until: MonotonicClock.nanoseconds + Self.tickNanoseconds) {
                let (now, gap) = (Self.now, BootClock.milliseconds - last)
                last += gap
                if gap >= Self.pauseMillisecondsMin {
                    let text = "did not run: its process or its host was paused"
                    change {
                        $0.events.append(
                            MemberEvent(.paused, of: name, text, start: now - gap + 500, end: now))
                    }
                    // What it has missed meanwhile is no fault of its peers.
                    continue
                }
                update(&ongoing, to: conditions(), now: now)
            }
        }
    }

    private func update(_ ongoing: inout [MemberEvent], to present: [MemberEvent], now: Int64) {
        let finished = ongoing.filter { !present.contains(where: $0.isLike) }
        let begun = present.filter { !ongoing.contains(where: $0.isLike) }
        guard !finished.isEmpty || !begun.isEmpty else { return }
        ongoing = present
        change { log in
            for (index, event) in log.events.enumerated()
            where event.isOngoing && finished.contains(where: event.isLike) {
                log.events[index].end = max(now, event.start + 1)
            }
            log.events += begun.map {
                MemberEvent($0.kind, of: $0.member, $0.text, start: now - $0.start)
            }
        }
    }

    private func save() {
        let unsaved = state.withLock { exchange(&$0.isSaved, with: true) ? nil : $0.log }
        do throws(DiskError) {
            if let unsaved { try disk.replace(path, with: unsaved.encoded()) }
        } catch {
            state.withLock { $0.isSaved = false }
            warning.log(
                "cannot save the recent events", ["error": "\(error)"], at: MonotonicClock.now)
        }
        utimes(path, nil)
    }

    /// Records why the member stops; it gives up on a disk that does not respond.
    func stop(because reason: String) {
        change { $0.stopReason = reason }
        stopping.trigger()
        _ = ended.pause(until: MonotonicClock.nanoseconds + Self.tickNanoseconds)
    }
}
