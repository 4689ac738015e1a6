// EnvCommand.swift: `martlet env`: the variables with which etcdctl reaches the member on this machine.
// Belongs here: printing them. Never here: finding the member (LocalMember.swift).

internal import Etcd
internal import Glibc
internal import Member
internal import Offline
internal import Transport

enum EnvCommand {
    static let command = Command(
        words: ["env"],
        spec: CommandSpec(
            usage: "env", purpose: "print the variables for etcdctl",
            summary: """
                Prints the variables with which etcdctl reaches the cluster of the member on this machine, as its
                administrator if it has a managed CA. Load them with: eval "$(martlet env)"
                """,
            fileCount: 0, flags: []),
        run: run)

    private static func run(_ flags: CommandFlags) throws(CommandError) {
        guard let member = LocalMember.find() else {
            throw .refused(
                "no member is configured on this machine, or this user cannot read its settings")
        }
        let endpoints = EndpointFlags(local: member).addingGuessedURLs
        guard let first = endpoints.urls.first else {
            throw .refused("the member's settings are not valid")
        }
        var variables = [
            ("API", "3"), ("ENDPOINTS", endpoints.urls.map(\.description).joined(separator: ",")),
        ]
        if let tls = endpoints.target(first).tls {
            let files = [
                ("CACERT", tls.trustedCAFile), ("CERT", tls.certificateFile), ("KEY", tls.keyFile),
            ]
            for (name, file) in files where !file.isEmpty {
                guard access(file, R_OK) == 0 else {
                    throw .refused("\(file): \(String(cString: strerror(errno))). Run this as root")
                }
                variables.append((name, InputFile.absolute(file)))
            }
        }
        for (name, value) in variables {
            Console.printLine("export ETCDCTL_\(name)=\(value.shellWord)")
        }
    }
}
