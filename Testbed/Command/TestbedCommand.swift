// TestbedCommand.swift: the entry point of `martlet-testbed`.
// Belongs here: choosing the subcommand, and the exit status. Never here: flags (Options.swift).

import Etcd
import Glibc
import Lab
import Machine

@main
enum TestbedCommand {
    static func main() async {
        do {
            exit(try await run(ProcessArguments.all.dropFirst()))
        } catch {
            System.printError("martlet-testbed: \(error)")
            exit(2)
        }
    }

    private static func run(_ arguments: ArraySlice<String>) async throws -> Int32 {
        let own = arguments.prefix { $0 != "--" }.prefix(2)
        switch arguments.first {
        case _ where own.contains("--help") || own.contains("-h"), "help":
            System.printLine(Options.usage)
        case "--version", "version": System.printLine("martlet-testbed Version: \(Product.version)")
        case "run": return try await Run(Options(arguments.dropFirst())).execute()
        case "serve":
            return try await Run(Options(arguments.dropFirst(), isServing: true)).execute()
        case "scenarios": try showScenarios(arguments.dropFirst().first)
        case nil: throw TestbedError("no command\n\(Options.usage)")
        case let word?:
            throw TestbedError("unknown command \(printable(word)): use run, serve or scenarios")
        }
        return 0
    }

    private static func showScenarios(_ wanted: String?) throws {
        guard let wanted else {
            for (name, text) in builtInScenarios {
                let padding = String(repeating: " ", count: 15 - name.count)
                System.printLine("\(name)\(padding)\(text.prefix { !$0.isNewline }.dropFirst(2))")
            }
            return
        }
        guard let text = builtInScenarios.first(where: { $0.key == wanted })?.value else {
            throw TestbedError("no built-in scenario is named \(printable(wanted))")
        }
        System.printLine(text)
    }
}
