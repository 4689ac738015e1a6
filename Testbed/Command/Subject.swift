// Subject.swift: starts the program under test or its copies, and asks them for their views and their leadership.
// Belongs here: their variables, and the user's commands. Never here: judging the responses (Views/, Copies/).

import Formatting
import Lab
import Machine
import SimulationShared

final class Subject {
    private static let proxyExceptions = ["no_proxy", "NO_PROXY", "no_grpc_proxy"]
    private static let viewPause = UInt64.milliseconds(200)
    private static let leadsPause = UInt64.milliseconds(100)

    private let options: Options
    private let injector: Injector
    private let workspace: Workspace
    /// Nil for `serve`, and with copies.
    private var process: ChildProcess?

    init(_ options: Options, _ injector: Injector, in workspace: Workspace) {
        self.options = options
        self.injector = injector
        self.workspace = workspace
    }

    private var copies: [Copy] { injector.proxy.copies }

    /// The program's exit status, or that of a copy which has failed before any fault; nil while it runs.
    var status: Int32? {
        guard injector.journal.bands.isEmpty else { return process?.status }
        return process?.status ?? copies.flatMap { $0.exitStatuses }.first { $0 != 0 }
    }

    /// Starts the program and the user's commands; for `serve`, also prints the variables.
    func start(apiURL: String, hasAuthentication: Bool, adding extra: [String: String]) async throws
    {
        let variables = variables(apiURL, hasAuthentication).merging(extra) { $1 }
        // Endpoints and credentials of another cluster must not reach the program.
        var environment = ProcessArguments.environment.filter {
            !$0.key.hasPrefix("ETCDCTL_") && !["ETCD_USERNAME", "ETCD_PASSWORD"].contains($0.key)
        }
        environment[Workspace.marker] = workspace.path
        environment.merge(variables) { $1 }
        injector.testKeys.values = options.valuesCommand.map {
            UserCommand(flag: "--values", command: $0, environment: environment, in: workspace)
        }
        for copy in copies {
            let own = environment.merging(copy.variables) { $1 }
            if !options.program.isEmpty {
                try await copy.start(options.program, environment: own, isQuiet: options.isServing)
            }
            askForView(of: copy, environment: own)
            askWhetherLeads(copy, environment: own)
        }
        if copies.isEmpty {
            if !options.isServing {
                process = try await ChildProcess(options.program, environment: environment)
            }
            askForView(of: nil, environment: environment)
        }
        if options.isServing {
            System.printLine(JSON(variables.sorted(by: <).map { ($0, JSON($1)) }).text)
        }
    }

    /// Mentions the copies that have exited and were restarted.
    func addRemarks() {
        for copy in copies where status == nil && !copy.exitStatuses.isEmpty {
            let times = Units.count(copy.exitStatuses.count, "time")
            injector.journal.addRemark(
                "The program of \(copy.name) exited \(times), and was restarted.")
        }
    }

    private func askForView(of copy: Copy?, environment: [String: String]) {
        guard let text = options.viewCommand else { return }
        let command = UserCommand(
            flag: "--view", command: text, environment: environment, in: workspace)
        let view = injector.program.view(of: copy)
        view.outlastsTests = true
        injector.runBeside { [injector] in
            while true {
                let asked = Moment.now
                if copy?.isRunning == false {
                    view.missed(because: "the copy did not run")
                } else if let output = try await command.run() {
                    try await injector.judge(view: output, of: copy)
                } else {
                    view.missed(because: command.failure ?? "")
                }
                // A large view must leave the proxy most of the time.
                try await sleep(microseconds: max(Self.viewPause, min(asked.age, .seconds(1))))
            }
        }
    }

    private func askWhetherLeads(_ copy: Copy, environment: [String: String]) {
        guard let text = options.leadsCommand else { return }
        let command = UserCommand(
            flag: "--leads", command: text, environment: environment, in: workspace)
        let leaders = injector.program.leaders
        leaders.hasCommand = true
        injector.runBeside {
            while true {
                let asked = Moment.now
                if copy.isRunning {
                    leaders.record(copy, leads: try await command.run() != nil, asked: asked)
                }
                try await sleep(microseconds: Self.leadsPause)
            }
        }
    }

    private func variables(_ apiURL: String, _ hasAuthentication: Bool) -> [String: String] {
        let members = injector.cluster.members
        var variables = ProcessArguments.environment.filter {
            Self.proxyExceptions.contains($0.key)
        }
        let endpoints = members.map { $0.clientPort.url }.joined(separator: ",")
        variables["ETCD_ENDPOINTS"] = endpoints
        variables["ETCD_HOST"] = "127.0.0.1"
        variables["ETCD_PORT"] = "\(members[0].clientPort.number)"
        variables["ETCDCTL_ENDPOINTS"] = endpoints
        variables["ETCDCTL_API"] = "3"
        variables["MARTLET_TESTBED_URL"] = apiURL
        variables["MARTLET_TESTBED_DIRECT"] = members.map { $0.innerClientPort.url }.joined(
            separator: ",")
        for copy in copies {
            variables["MARTLET_TESTBED_ENDPOINTS_\(copy.number)"] = copy.endpoints
        }
        // Many clients send even loopback requests to a configured proxy.
        let direct = variables["no_proxy"] ?? variables["NO_PROXY"] ?? ""
        for name in Self.proxyExceptions {
            let hosts = variables[name] ?? direct
            variables[name] =
                hosts == "*" ? hosts : hosts.isEmpty ? "127.0.0.1" : hosts + ",127.0.0.1"
        }
        if hasAuthentication {
            variables["ETCD_USERNAME"] = Administrator.user
            variables["ETCD_PASSWORD"] = Administrator.password
            variables["ETCDCTL_USER"] = "\(Administrator.user):\(Administrator.password)"
        }
        return variables
    }
}
