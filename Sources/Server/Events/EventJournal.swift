// EventJournal.swift: keeps a member's recent events in memory and in a file, for `martlet events`.
// Belongs here: the threads, the clock, and events of the process itself. Never here: what else counts as an event
// (EventSources.swift), the file's format (EventFile.swift).
// No error in the file stops a member. Its modification time is renewed while the member runs, so that the next start
// can date a crash or a power failure. Every time is `EventLog.bootTime` plus the boot clock, which never steps.

internal import Diagnostics
internal import Etcd
internal import Formatting
internal import Host
internal import Logging
internal import Machine
internal import Member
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
    private static let tickMilliseconds: UInt64 = 1000
    private static let pauseMillisecondsMin: Int64 = 2500
    private static let stepMillisecondsMin: Int64 = 1000

    let name: String
    /// Copied by the one thread that saves.
    private let file: EventFile
    private let warning: RateLimitedWarning
    private let state = Mutex(State())
    private let sampler = Worker("event sampler")
    /// A thread of its own, because events must go on while the disk hangs.
    private let writer = Worker("event writer")

    init(of name: String, in directory: DataDirectory, logger: Logger) {
        self.name = name
        file = EventFile(in: directory)
        warning = RateLimitedWarning(logger, seconds: 3600)
        state.withLock { $0.log = resumed() }
    }

    /// When the host booted, by the wall clock; it changes only when that clock steps.
    private static var bootTime: Int64 {
        while true {
            let before = BootClock.milliseconds
            let wall = WallClock.nanosecondsSince1970
            // A pause between the two readings would look like a step.
            if BootClock.milliseconds - before < 100 { return max(1, wall / 1_000_000 - before) }
        }
    }

    /// The events in the file, and one for the time since the member last ran.
    private func resumed() -> EventLog {
        let boot = KernelFile.text(of: "/proc/sys/kernel/random/boot_id")
        var (log, last) = file.load()
        // Release 0.11.0 saves no boot time, and a container may have another boot clock than its predecessor.
        if boot.isEmpty || log.boot != boot || log.bootTime == 0
            || last > log.bootTime + BootClock.milliseconds + Self.stepMillisecondsMin
        {
            log.bootTime = Self.bootTime
            log.earlierCount = log.events.isEmpty ? 0 : Int64(log.events.count + 1)
        }
        let now = log.bootTime + BootClock.milliseconds
        for index in log.events.indices where log.events[index].isOngoing {
            log.events[index].end = max(last, log.events[index].start)
        }
        let event =
            if log.events.isEmpty {
                MemberEvent(
                    .started, of: name, text: "started, and began to record events", start: now,
                    end: now)
            } else if log.stopReason.isEmpty {
                MemberEvent(
                    .crashed, of: name,
                    text: log.boot == boot
                        ? "crashed or was killed" : "lost power, or its host crashed",
                    start: last, end: now)
            } else {
                MemberEvent(.stopped, of: name, text: log.stopReason, start: last, end: now)
            }
        log.events.append(event)
        log.boot = boot
        log.stopReason = ""
        return log
    }

    /// Records a moment; it never waits for the disk.
    func add(_ kind: MemberEvent.Kind, of member: String? = nil, _ text: String) {
        change { log, now in
            log.events.append(
                MemberEvent(kind, of: member ?? name, text: text, start: now, end: now))
        }
    }

    func log(isComplete: Bool = false) -> EventLog {
        var log = state.withLock { state in
            followClock(&state)
            return state.log
        }
        log.boot = ""
        log.uptime = BootClock.milliseconds
        log.keep(isComplete ? Self.eventsMax : Self.reportedMax)
        return log
    }

    /// - Parameter body: gets the log and the present time.
    private func change(_ body: (inout EventLog, Int64) -> Void) {
        state.withLock { state in
            followClock(&state)
            let now = state.log.bootTime + BootClock.milliseconds
            body(&state.log, now)
            state.log.keep(Self.eventsMax)
            state.isSaved = false
        }
    }

    /// Moves the events along with a step of the wall clock, and records the step.
    private func followClock(_ state: inout State) {
        let bootTime = Self.bootTime
        let step = bootTime - state.log.bootTime
        guard abs(step) >= Self.stepMillisecondsMin else { return }
        let length = Units.duration(seconds: Double(abs(step)) / 1000)
        let text = "had its clock set \(step > 0 ? "forward" : "back") by \(length)"
        let now = bootTime + BootClock.milliseconds
        state.log.move(toBootTime: bootTime)
        state.log.events.append(MemberEvent(.clock, of: name, text: text, start: now, end: now))
        state.log.keep(Self.eventsMax)
        state.isSaved = false
    }

    /// - Parameter conditions: returns the events that apply now, each with the milliseconds by which it was noticed
    ///   late in `start`.
    func start(_ conditions: @escaping @Sendable () -> [MemberEvent]) {
        writer.start { [self] in
            var file = self.file
            var savedBootTime = state.withLock { $0.log.bootTime }
            repeat {
                save(to: &file, &savedBootTime)
            } while writer.wait(milliseconds: 2 * Self.tickMilliseconds)
            save(to: &file, &savedBootTime)
        }
        sampler.start { [self] in
            var ongoing = [MemberEvent]()
            var last = BootClock.milliseconds
            while sampler.wait(milliseconds: Self.tickMilliseconds) {
                let gap = BootClock.milliseconds - last
                last += gap
                if gap >= Self.pauseMillisecondsMin {
                    let text = "did not run: its process or its host was paused"
                    change { log, now in
                        log.events.append(
                            MemberEvent(
                                .paused, of: name, text: text, start: now - gap + 500, end: now))
                    }
                    // What it has missed meanwhile is no fault of its peers.
                    continue
                }
                update(&ongoing, to: conditions())
            }
        }
    }

    private func update(_ ongoing: inout [MemberEvent], to present: [MemberEvent]) {
        let finished = ongoing.filter { !present.contains(where: $0.isLike) }
        let begun = present.filter { !ongoing.contains(where: $0.isLike) }
        guard !finished.isEmpty || !begun.isEmpty else { return }
        ongoing = present
        change { log, now in
            for (index, event) in log.events.enumerated()
            where event.isOngoing && finished.contains(where: event.isLike) {
                log.events[index].end = max(now, event.start + 1)
            }
            log.events += begun.map {
                MemberEvent($0.kind, of: $0.member, text: $0.text, start: now - $0.start)
            }
        }
    }

    /// - Parameter savedBootTime: the one in the file, to which the file's modification time must be relative.
    private func save(to file: inout EventFile, _ savedBootTime: inout Int64) {
        let unsaved: EventLog? = state.withLock { state in
            followClock(&state)
            return exchange(&state.isSaved, with: true) ? nil : state.log
        }
        do throws(DiskError) {
            if let unsaved {
                try file.save(unsaved)
                savedBootTime = unsaved.bootTime
            }
        } catch {
            state.withLock { $0.isSaved = false }
            warning.log(
                "cannot save the recent events", ["error": "\(error)"], at: MonotonicClock.now)
        }
        file.touch(savedBootTime + BootClock.milliseconds)
    }

    /// Records why the member stops; it gives up on a disk that does not respond.
    func stop(because reason: String) {
        change { log, _ in log.stopReason = reason }
        sampler.cancel()
        writer.stop(withinMilliseconds: Self.tickMilliseconds)
    }
}
