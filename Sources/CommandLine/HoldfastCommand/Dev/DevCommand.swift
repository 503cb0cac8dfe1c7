internal import ArgumentParser
internal import Glibc
internal import Holdfast
internal import HoldfastAPI
internal import HoldfastCore
internal import HoldfastLinux
internal import HoldfastSessions
internal import HoldfastSpec

/// `holdfast dev`: runs a development cluster on this machine, in the foreground.
struct DevCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "dev",
        abstract: "Run a development cluster on this machine, in the foreground.",
        discussion: """
            Each host gets its own agent, guard, directory and loopback port. An agent or guard \
            that exits is restarted. Events are printed as they happen. Ctrl-C stops all jobs and \
            hosts.

            Other holdfast commands of the same user find the cluster automatically. If several \
            development clusters are running, choose one with --socket.

            With --engine etcd or --engine postgresql, the cluster keeps its state in a server of \
            its own. That server must be installed.

            Exit status: 0 stopped by a signal; 69 the store or all hosts failed to start; 73 the directory \
            cannot be created; 75 the directory is in use.

            EXAMPLES:
              # Run three hosts in a temporary directory.
              holdfast dev

              # Run five hosts with fast failover, and keep their data.
              holdfast dev --hosts 5 --term 2s --directory ./cluster
            """)

    enum Engine: String, CaseIterable, ExpressibleByArgument {
        case builtin, etcd, postgresql

        init(of configuration: HostConfiguration) {
            switch configuration.store {
            case nil: self = .builtin
            case .etcd: self = .etcd
            case .postgresql: self = .postgresql
            }
        }
    }

    @Option(help: .init("The number of hosts, from 1 to 15. (default: 3)", valueName: "count"))
    var hosts: Int?

    @Option(
        help: .init(
            "The directory for the hosts' data. It is kept on exit. (default: a temporary "
                + "directory)", valueName: "path"),
        completion: .directory)
    var directory: String?

    @Option(
        help: .init(
            "The lease duration. The jobs of a failed host fail over after this time. (default: "
                + "6s)", valueName: "duration"),
        transform: Duration.argument)
    var term: Duration?

    @Option(help: .init("Where the cluster keeps its state. (default: builtin)", valueName: "name"))
    var engine: Engine?

    @Option(help: .init("The first port to try.", valueName: "port"))
    var basePort: UInt16 = DevClusterPortFinder.defaultBasePort

    func validate() throws {
        if let hosts = self.hosts, !(1...Limits.voterCount).contains(hosts) {
            throw ValidationError("--hosts must be between 1 and \(Limits.voterCount)")
        }
        if let term = self.term, !LeaseSettings.allowedLeaseDurations.contains(term) {
            throw ValidationError("--term must be between 1s and 10m")
        }
        if self.basePort == 0 { throw ValidationError("--base-port must be at least 1") }
    }

    func run() throws {
        // The reader of the output may exit first. The child processes do not inherit this setting.
        signal(SIGPIPE, SIG_IGN)
        if let missing = MissingKernelFeature.find() { throw missing }
        let programs = try DevExecutables.find()
        let console = DevConsole()
        _ = try DevStore(self.engine)
        let directory = try DevDirectory(
            self.directory,
            .init(
                hosts: self.hosts, leaseDuration: self.term, engine: self.engine,
                basePort: self.basePort))
        let engine = directory.hosts.first.map { Engine(of: $0.configuration) }
        let store = try DevStore(engine).map { [try $0.program(in: directory.path)] } ?? []
        // Create the supervisor before any other thread, so that all threads inherit its signal
        // mask.
        var supervisor = DevSupervisor(store + programs.programs(for: directory.hosts)) {
            host, text in
            console.log(host, text)
        }
        let registration = DevClusterDiscovery.register(directory.path)
        self.printBanner(directory, programs, isRegistered: registration != nil, console)
        DevEventFollower.follow(directory.hosts.map(\.configuration.socket), console.log)
        let bootstrap = DevBootstrap(
            hosts: directory.hosts.map { host in
                DevBootstrap.Host(
                    name: host.name, socket: host.configuration.socket,
                    address: host.configuration.listen.map { "\($0)" } ?? "")
            }, isNew: directory.isUnused
        ) { host, text in console.log(host, text) }
        bootstrap.start()

        let failure = supervisor.run(forming: bootstrap)

        if let registration { DevClusterDiscovery.unregister(registration, directory.path) }
        directory.close()
        console.log("", "all hosts stopped")
        if let failure { throw failure }
    }

    private func printBanner(
        _ directory: DevDirectory, _ programs: DevExecutables, isRegistered: Bool,
        _ console: DevConsole
    ) {
        let hosts = directory.hosts.map { host in
            host.name + (host.configuration.listen.map { " \($0)" } ?? "")
        }
        let cleanupNote = directory.isTemporary ? " (removed on exit)" : ""
        let command = programs.commandWord
        var lines = [
            "\(hosts.count == 1 ? "1 host" : "\(hosts.count) hosts") "
                + "in \(directory.path)\(cleanupNote): \(hosts.joined(separator: ", "))",
            "In another terminal:",
        ]
        if !isRegistered {
            lines.append("  export HOLDFAST_SOCKET=\(directory.path)/h1/holdfast.sock")
        }
        lines += [
            "  \(command) status", "  \(command) apply jobs.yaml", "  \(command) ps",
            "  \(command) run hello -- sleep 600", "  \(command) whereis hello",
        ]
        if let last = directory.hosts.last {
            let pattern = TerminalSanitizer.shellQuote("--config \(last.directory)/holdfast.yaml")
            lines += [
                "To simulate a crash of \(last.name), which then restarts:",
                "  pkill -KILL -f -- \(pattern)",
            ]
        }
        lines.append("Ctrl-C stops everything.")
        for line in lines { console.printPlain(line) }
    }
}
