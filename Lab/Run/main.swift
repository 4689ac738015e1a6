// main.swift: `martlet-lab`, which runs failover experiments.
// Belongs here: the entry point. Never here: the command (LabCommand.swift), trials.

import Lab

FailoverLab.run()
