// main.swift: the `martlet` process.
// Belongs here: handing over to Commands. Never here: anything that tests should reach.

internal import Commands
internal import Server

runQueryWorkerIfRequested()
prepareProcess()
runMartlet(runServer: runServer)
