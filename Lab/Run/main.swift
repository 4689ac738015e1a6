// main.swift: `martlet-lab`: experiments on failover.
// Belongs here: which worlds this program has by itself. Elsewhere: LabCommand.swift. Never here: trials.

import Lab

FailoverLab.run()
