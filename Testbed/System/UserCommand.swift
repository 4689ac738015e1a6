// UserCommand.swift: a shell command that the user has named in a flag, and that the testbed runs again and again.
// Belongs here: running it within limits. Never here: what its output means (ViewText.swift, LeaderChecker.swift).

import Glibc
import Lab
import SimulationShared

final class UserCommand {
    static let outputBytesMax = 64 << 20
    private static let timeLimit = UInt64.seconds(5)

    private let flag: String
    private let command: String
    private let environment: [String: String]
    private let file: String
    /// How the latest run has failed, without its output, which may contain values; nil if it succeeded.
    private(set) var failure: String?
    /// When to show the errors of a command that has never succeeded, which is normal while the program starts.
    private var errorsDue = Moment.now.after(microseconds: .seconds(10))

    init(flag: String, command: String, environment: [String: String], in workspace: Workspace) {
        self.flag = flag
        self.command = command
        self.environment = environment
        file = "\(workspace.path)/output\(flag)\(environment[Copy.variable] ?? "")"
    }

    /// Returns the standard output; nil unless the command exits with 0 in time.
    ///
    /// - Throws: if the shell cannot run the command, or the output is too large.
    func run(adding variables: [String: String] = [:]) async throws -> [UInt8]? {
        let script = #"exec /bin/sh -c "$1" </dev/null >"$0" 2>"$0.errors""#
        let process = try await ChildProcess(
            ["/bin/sh", "-c", script, file, command],
            environment: environment.merging(variables) { $1 }, output: "/dev/null")
        defer { process.killGroup() }
        try await wait(atMost: Self.timeLimit) {
            process.status != nil || outputSize > Self.outputBytesMax
        }
        guard outputSize <= Self.outputBytesMax else {
            throw TestbedError("\(flag) prints more than \(Self.outputBytesMax >> 20) MiB")
        }
        switch process.status {
        case 0:
            failure = nil
            errorsDue = .never
            return try output()
        case 126, 127: throw TestbedError("\(flag) cannot run: \(errors)")
        case let status?: failure = "\(flag) exited with status \(status)"
        case nil: failure = "\(flag) did not exit within \(durationText(Self.timeLimit))"
        }
        if errorsDue < .now, !errors.isEmpty {
            errorsDue = .never
            System.printError("martlet-testbed: \(flag) has not succeeded yet: \(errors)")
        }
        return nil
    }

    private var errors: String {
        let lines = (System.contents("\(file).errors") ?? "").split(separator: "\n")
        return printable(String((lines.last ?? "").prefix(200)))
    }

    private var outputSize: Int {
        var status = stat()
        return stat(file, &status) == 0 ? status.st_size : 0
    }

    private func output() throws -> [UInt8] {
        guard let stream = fopen(file, "r") else {
            throw TestbedError("cannot read the output of \(flag)", code: errno)
        }
        defer { fclose(stream) }
        var bytes = [UInt8](repeating: 0, count: outputSize)
        let count = fread(&bytes, 1, bytes.count, stream)
        return Array(bytes[..<count])
    }
}
