// Workspace.swift: the temporary directory of a run, which is removed however the run ends.
// Belongs here: creating and removing it. Never here: what is in it (Cluster.swift).

import Glibc
import Machine

final class Workspace {
    let path: String
    /// A shell that cleans up when its standard input closes, which also happens if the testbed is killed.
    let cleaner: ChildProcess
    private let pipeEnd: Int32

    /// The environment variable, set to `path`, by which the cleaner finds the processes that the program started.
    static let marker = "MARTLET_TESTBED_RUN"
    /// The minimal environment of helpers and members, which must not inherit variables such as `ETCD_DATA_DIR`.
    static let environment = ["PATH": ProcessArguments.environment["PATH"] ?? "/usr/bin:/bin"]

    init() async throws {
        let parent = ProcessArguments.environment["TMPDIR"].flatMap { $0.isEmpty ? nil : $0 }
        var template = Array("\(parent ?? "/tmp")/martlet-testbed-XXXXXX".utf8CString)
        var ends: [Int32] = [0, 0]
        guard pipe(&ends) == 0, mkdtemp(&template) != nil else {
            throw TestbedError("cannot create a directory in \(parent ?? "/tmp")", code: errno)
        }
        defer { close(ends[0]) }
        path = String(decoding: template.dropLast().map { UInt8(bitPattern: $0) }, as: UTF8.self)
        pipeEnd = ends[1]
        // The second attempt is for files that a dying member still creates.
        let script = """
            read -r _
            kill -9 $(grep -lsF "\(Self.marker)=$0" /proc/[0-9]*/environ | cut -d/ -f3)
            rm -rf -- "$0" || { sleep 1; rm -rf -- "$0"; }
            """
        cleaner = try await ChildProcess(
            ["/bin/sh", "-c", script, path], environment: ["PATH": "/usr/bin:/bin"],
            output: "/dev/null", input: ends[0])
    }

    /// Runs a helper, such as `cp`, and throws if it fails.
    func run(_ arguments: String...) async throws {
        let helper = try await ChildProcess(arguments, environment: Self.environment)
        guard try await helper.waitForExit() == 0 else {
            throw TestbedError("`\(arguments.joined(separator: " "))` failed")
        }
    }

    func remove() async throws {
        close(pipeEnd)
        try await cleaner.waitForExit()
    }
}
