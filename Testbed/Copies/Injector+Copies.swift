// Injector+Copies.swift: the faults of the leading copy: isolate, pause and crash.
// Belongs here: their steps, and the times of each failover. Never here: the rules (LeaderChecker.swift).

import Etcd
import Lab
import SimulationShared

extension Injector {
    /// How long the copies may take to start and to elect their first leader.
    private static let startTime = UInt64.seconds(60)
    private static let termsMax = 5

    private var leaders: LeaderChecker { program.leaders }

    func failCopy(_ fault: Fault) async throws {
        let copy = try await leader(for: fault)
        begin(fault, lanes: [copy.client.lane])
        program.excuseCopies()
        switch fault.kind {
        case .isolate: proxy.isolate(copy)
        case .pause: try await copy.pause()
        default:
            try await copy.kill()
            program.views[copy.number]?.startOver()
        }
        if !copy.isRunning, leaders.isInUse { leaders.record(copy, leads: false, asked: .now) }
        let verb = fault.kind == .isolate ? "isolated" : fault.kind == .pause ? "paused" : "killed"
        fault.proof = "\(verb) \(copy.name)"
        var trial = Trial(seed: UInt64(fault.id))
        try await awaitSuccessor(of: copy, fault, &trial)
        try await changeViewedKeys()
        proxy.reconnect(copy)
        try await copy.resume()
        journal.endFault()
        try await wait(atMost: Self.startTime) { copy.hasConnected }
        guard leaders.isInUse else { return }
        let notice = fault.kind == .isolate ? 0 : leaders.noticeTime
        try await sleep(microseconds: notice + LeaderChecker.observationTime)
        try await wait { leaders.expectations.isEmpty }
        measure(&trial, after: copy, fault)
        if trial[.led] != nil { journal.pass(.twoLeaders) }
        if !leaders.reigns.isEmpty {
            journal.pass(.noLeader)
            trial.outcome = trial[.led] == nil ? .kept : .moved
        }
        fault.trial = trial
        let times = [(Column.noticed, "it stopped leading"), (.led, "another led")].compactMap {
            column, what in trial[column].map { "\(what) after \(durationText(UInt64($0)))" }
        }
        fault.proof = (["\(verb) \(copy.name)"] + times).joined(separator: "; ")
    }

    /// The copy that leads once all copies have started; without `--leads`, each copy in turn.
    private func leader(for fault: Fault) async throws -> Copy {
        let copies = proxy.copies
        guard !copies.isEmpty else { throw Miss(reason: "it needs --copies") }
        guard fault.kind == .isolate || copies[0].supervisor != nil else {
            throw Miss(reason: "it needs a program that the testbed has started")
        }
        let isFirst = journal.bands.isEmpty
        try await wait(atMost: isFirst ? Self.startTime : 0) {
            copies.allSatisfy { $0.hasConnected } && (!leaders.isInUse || !leaders.reigns.isEmpty)
        }
        if let idle = copies.first(where: { !$0.hasConnected }) {
            throw Miss(reason: "\(idle.name) has not connected to its ETCD_ENDPOINTS")
        }
        // A copy may have to catch up with the leader before it can take over.
        let rested = copies.map { $0.connectedAt }.reduce(journal.lastDisturbance, max)
        try await wait {
            fault.isRequested || rested.age > max(journal.grace, scenario.warmup) + fault.wait
        }
        guard leaders.isInUse else { return copies[fault.id % copies.count] }
        return try await find("copy for which --leads exited with 0") { leaders.reigns.first?.copy }
    }

    private func awaitSuccessor(of copy: Copy, _ fault: Fault, _ trial: inout Trial) async throws {
        var hasSuccessor: Bool { leaders.reigns.contains { $0.copy !== copy } }
        // An election in the cluster, which an overloaded host causes, gives every lease its whole TTL again.
        var terms: Set<UInt64> = []
        while !hasSuccessor, terms.count < Self.termsMax,
            terms.insert(await cluster.admin.listAll(countOnly: true)?.header.raftTerm ?? 0)
                .inserted
        {
            try await wait(atMost: fault.duration ?? leaders.failoverTime) {
                measure(&trial, after: copy, fault)
                return fault.duration == nil && hasSuccessor
            }
            if fault.duration != nil { break }
        }
        guard fault.duration == nil, leaders.isInUse else { return }
        guard hasSuccessor else {
            return leaders.reportVacancy(since: fault.began, after: copy)
        }
        if fault.kind == .isolate { try await sleep(microseconds: LeaderChecker.observationTime) }
    }

    private func measure(_ trial: inout Trial, after copy: Copy, _ fault: Fault) {
        if trial[.led] == nil, let reign = leaders.reigns.first(where: { $0.copy !== copy }),
            reign.from > fault.began
        {
            trial[.led] = Int(reign.from.since(fault.began))
        }
        if fault.kind == .isolate, trial[.noticed] == nil,
            let time = leaders.abdications[copy.number], time > fault.began
        {
            trial[.noticed] = Int(time.since(fault.began))
        }
    }
}
