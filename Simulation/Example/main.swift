// main.swift: an example simulation with custom clients: a lease-based lock. `make harness` runs it.
// Belongs here: adding the clients. Never here: their behavior (LockClient.swift), the faults (lock.txt).
// Documentation/internals/Simulation.md, "Quick start", begins with this.

import SimulationCommand

SimulationProgram.run(folder: "Simulation/Example") { world in
    Lock.prepare(world, countingFrom: .request)
}
