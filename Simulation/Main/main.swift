// main.swift: `martlet-sim`, which runs the simulator or the failover lab with complete members.
// Belongs here: choosing between the two. Never here: their logic (SimulationProgram.swift, LabCommand.swift).

import Glibc
import Lab
import Simulation
import SimulationCommand

let arguments = Array(CommandLine.arguments.dropFirst())
if arguments.first == "lab" {
    exit(LabCommand.run(Array(arguments.dropFirst()), server: ServerTrial.run))
}
SimulationProgram.run()
