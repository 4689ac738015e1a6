// main.swift: a simulation with clients of its own: a lock under a lease. `make harness` runs it.
// Belongs here: who takes part. Never here: what a client does (LockClient.swift), the faults (lock.txt).
// Documentation/Simulation.md, "Quick start", begins with this.

import SimulationCommand

SimulationProgram.run(folder: "Simulation/Example") { world in
    Lock.prepare(world, countingFrom: .request)
}
