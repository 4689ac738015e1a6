// Injector+Background.swift: the faults that stay in effect beside the others: race, latency and bandwidth.
// Belongs here: their start and end. Never here: their effects (Injector+Races.swift, Slowdown.swift).

import SimulationShared

extension Injector {
    /// Keeps a fault in effect for its duration, or until `end` is called.
    func runInBackground(_ fault: Fault) async throws {
        try await wait(atMost: fault.wait) { fault.state == .finished }
        guard fault.state == .active else { return }
        fault.isInEffect = true
        fault.began = .now
        journal.note("fault: \(fault.text)")
        if fault.kind != .race { try await slowDown(fault) }
        try await wait(atMost: fault.duration ?? .max) {
            // Without a duration, the slow network is a condition under which the program has to work.
            if fault.kind != .race, fault.duration != nil, journal.cause?.kind.isBackground == true
            {
                journal.lastDisturbance = .now
            }
            if !journal.isFaultActive, isSettled {
                try await cluster.admin.deleteCreatedKeys()
            }
            return fault.state == .finished
        }
        if fault.state == .active, fault.kind != .race, !fault.isRequested {
            program.progress.interrupt(by: fault)
        }
        end(fault)
        try await wait { isSettled && !journal.isFaultActive }
        try await cluster.admin.deleteCreatedKeys()
    }

    private func slowDown(_ fault: Fault) async throws {
        proxy.slowdown.faults.append(fault)
        program.progress.interrupt(by: fault)
        guard active?.began ?? .never == .never else { return }
        journal.cause = fault

        program.leases.interrupt { _ in true }
        try await changeKeys(of: liveWatches)
    }

    /// Ends a background fault, or withdraws a fault that has not started.
    func end(_ fault: Fault) {
        guard fault.state != .finished, fault !== active else { return }
        fault.failure = fault.outcome
        fault.state = .finished
        fault.isInEffect = false
        proxy.slowdown.faults.removeAll { $0 === fault }
    }
}
