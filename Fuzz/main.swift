// main.swift: libFuzzer's start, for the test that the variable FUZZER names.
// Belongs here: the names. Never here: what is done with an input (the files beside this one).

import Glibc

let fuzzers: [String: @Sendable ([UInt8]) -> Void] = [
    "FuzzTransport": fuzzTransport, "FuzzWire": fuzzWire, "FuzzJSON": fuzzJSON,
    "FuzzBolt": fuzzBolt, "FuzzAccess": fuzzAccess, "FuzzSQL": fuzzSQL,
    "FuzzSQLWorker": fuzzSQLWorker, "FuzzArchive": fuzzArchive, "FuzzJoin": fuzzJoin,
]
let name = getenv("FUZZER").map { String(cString: $0) } ?? ""
guard let fuzzer = fuzzers[name] else {
    preconditionFailure("FUZZER is \"\(name)\": expected one of \(fuzzers.keys.sorted())")
}
run(fuzzer)
