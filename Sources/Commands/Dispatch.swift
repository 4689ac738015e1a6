// Dispatch.swift: from the command line to a command or to the server.
// Belongs here: what `main` does. Never here: the life of a server (Process.swift).
// Source: etcd's flags: unknown flags and bad values end with status 2, --version with 0.

internal import Etcd
internal import Glibc
package import Host
internal import Machine
internal import Offline
internal import Settings

/// Runs a command, or has `runServer` run a member, and exits the process.
///
/// The server is passed in, so that the two modules compile side by side.
package func runMartlet(
    runServer: (any SettingsSource, _ warnings: [String], _ isCalledEtcd: Bool) -> Never
) -> Never {
    ProcessArguments.hide(from: "\(JoinToken.mark)-")
    let program = ProcessArguments.program
    var arguments = Array(ProcessArguments.all.dropFirst())
    let isK8sDqlite = K8sDqliteSettings.isRequested(by: program, arguments)
    if isK8sDqlite {
        runK8sDqliteCommand(&arguments)
    } else {
        runCommand(&arguments)
    }
    let outcome: Configuration.Outcome
    var file: (path: String, text: String)?
    do throws(ConfigurationError) {
        outcome = try Configuration.load(
            arguments: arguments, environment: ProcessArguments.environment
        ) { (path) throws(ConfigurationError) in
            let text = try ConfigurationFile.read(path)
            file = (path, text)
            return text
        }
    } catch {
        Console.warn("martlet: \(error)")
        exit(2)
    }
    switch outcome {
    case .printVersion:
        Console.printLine(versionText(calledBy: program))
        Console.finish(0)
    case .printHelp:
        // "kubectl exec -t POD -- etcd --help | grep FLAG" has a terminal too.
        let isForPeople = Terminal.width != nil && !isEtcd(program)
        Console.printLine(
            isK8sDqlite
                ? HelpText.k8sDqlite() : isForPeople ? HelpText.overview() : HelpText.full())
        Console.finish(0)
    case .run(let configuration, let warnings):
        let environment = ProcessArguments.environment
        if let refusal = EmptyStoreGuard.refusal(configuration, environment: environment) {
            Console.warn("martlet: \(refusal)")
            exit(EmptyStoreGuard.exitStatus)
        }
        runServer(
            ProcessSettings(configuration, arguments: arguments, file: file), warnings,
            isEtcd(program))
    }
}

/// What `--version` prints for a program of this name.
///
/// If invoked as "etcd", etcd's version comes first, because scripts parse the first line.
func versionText(calledBy path: String) -> String {
    let own = "martlet Version: \(Product.version)"
    let served = "etcd Version: \(Product.etcdVersion)"
    return isEtcd(path) ? "\(served)\n\(own)" : "\(own)\n\(served)"
}

private func isEtcd(_ program: String) -> Bool { program.split(separator: "/").last == "etcd" }

/// Runs a subcommand and exits with its status; without a subcommand, leaves the server's flags in `arguments`.
private func runCommand(_ arguments: inout [String]) {
    if ShellCommand.isDqlite { Console.finish(ShellCommand.command.execute(arguments)) }
    do throws(CommandError) {
        switch try Command.request(arguments) {
        case .serve(let flags): arguments = flags
        case .run(let command, let rest): Console.finish(command.execute(rest))
        case .help(let text):
            Console.printLine(text)
            Console.finish(0)
        }
    } catch {
        Console.warn("martlet: \(error)")
        exit(error.exitStatus)
    }
}

/// Runs a k8s-dqlite subcommand and exits; without one, adds the default storage directory to `arguments`.
private func runK8sDqliteCommand(_ arguments: inout [String]) {
    switch K8sDqliteCommand(arguments) {
    case .serve(let flags): arguments = flags
    case .output(let text):
        Console.printLine(text)
        Console.finish(0)
    case .refuse(let text):
        Console.warn("martlet: \(text)")
        exit(2)
    }
}
