// Dispatch.swift: from the command line to a command or to the server.
// Belongs here: what `main` does. Never here: the life of a server (Process.swift).
// Source: etcd's flags: unknown flags and bad values end with status 2, --version with 0.

internal import Etcd
internal import Glibc
internal import Machine
internal import Offline
internal import Server
internal import Settings

/// Runs the process; returns only by ending it.
public func runMartlet() -> Never {
    prepareProcess()
    let program = ProcessArguments.program
    var arguments = Array(ProcessArguments.all.dropFirst())
    let isK8sDqlite = K8sDqliteSettings.isRequested(by: program, arguments)
    if isK8sDqlite {
        runK8sDqliteCommand(&arguments)
    } else {
        runCommand(&arguments)
    }
    let outcome: Configuration.Outcome
    do throws(ConfigurationError) {
        outcome = try Configuration.load(
            arguments: arguments, environment: ProcessArguments.environment)
    } catch {
        Console.warn("martlet: \(error)")
        exit(2)
    }
    switch outcome {
    case .printVersion:
        Console.printLine(versionText(calledBy: program))
        exit(0)
    case .printHelp:
        Console.printLine(isK8sDqlite ? HelpText.k8sDqlite() : HelpText.full())
        exit(0)
    case .run(let configuration, let warnings):
        runServer(configuration, warnings, isCalledEtcd: isEtcd(program))
    }
}

/// What `--version` prints for a program of this name.
///
/// Scripts that call "etcd" cut its release out of the first line.
func versionText(calledBy path: String) -> String {
    let own = "martlet Version: \(Product.version)"
    let served = "etcd Version: \(Product.etcdVersion)"
    return isEtcd(path) ? "\(served)\n\(own)" : "\(own)\n\(served)"
}

private func isEtcd(_ program: String) -> Bool { program.split(separator: "/").last == "etcd" }

/// Runs a command, and ends the process with its status; returns the server's flags if there is none.
///
/// Not by exit(3), which takes libraries apart that a command's threads may still use.
private func runCommand(_ arguments: inout [String]) {
    if ShellCommand.isDqlite { _exit(ShellCommand.command.execute(arguments)) }
    do throws(CommandError) {
        switch try Command.request(arguments) {
        case .serve(let flags): arguments = flags
        case .run(let command, let rest): _exit(command.execute(rest))
        case .help(let text):
            Console.printLine(text)
            exit(0)
        }
    } catch {
        Console.warn("martlet: \(error)")
        exit(error.exitStatus)
    }
}

/// Does what k8s-dqlite's commands ask for, or has the flags begin with the directory that it uses without any.
private func runK8sDqliteCommand(_ arguments: inout [String]) {
    switch K8sDqliteCommand(arguments) {
    case .serve(let flags): arguments = flags
    case .output(let text):
        Console.printLine(text)
        exit(0)
    case .refuse(let text):
        Console.warn("martlet: \(text)")
        exit(2)
    }
}
