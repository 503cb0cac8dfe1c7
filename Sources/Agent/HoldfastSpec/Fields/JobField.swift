internal import HoldfastCore
internal import HoldfastRecords

/// The top-level fields of a job definition, in the order in which they are written.
///
/// The raw value is the field's name in a jobs file. `codec` defines how each field is parsed,
/// validated, merged and serialized.
package enum JobField: String, Codable, Hashable, Sendable, CaseIterable {
    case description
    case type
    case command
    case shell
    case container
    case queue
    case maxInstances = "max_instances"
    case clusterAlerts = "cluster_alerts"
    case env
    case envFile = "env_file"
    case directory
    case runtimeDirectory = "runtime_directory"
    case stateDirectory = "state_directory"
    case cacheDirectory = "cache_directory"
    case logsDirectory = "logs_directory"
    case user
    case group
    case umask
    case nice
    case ulimits
    case limits
    case capabilities
    case protect
    case number
    case port
    case socket
    case extraPorts = "extra_ports"
    case address
    case hosts
    case start
    case schedule
    case dependsOn = "depends_on"
    case preStart = "pre_start"
    case pidFile = "pid_file"
    case ready
    case health
    case reload
    case successCodes = "success_codes"
    case restart
    case stop
    case onQuorumLoss = "on_quorum_loss"
    case freezeLimit = "freeze_limit"
    case leftovers
    case outsideWork = "outside_work"
    case unchecked
    case literal
    case logs
    case onFailure = "on_failure"
    case onRecovery = "on_recovery"
    case alertAfter = "alert_after"
    case expect

    var codec: JobFieldCodec {
        switch self {
        case .description: .summary
        case .type: .type
        case .command: .command
        case .shell: .shell
        case .container: .container
        case .queue: .queue
        case .maxInstances: .maxInstances
        case .clusterAlerts: .clusterAlerts
        case .env: .environment
        case .envFile: .environmentFiles
        case .runtimeDirectory: .managedDirectories(.runtime)
        case .stateDirectory: .managedDirectories(.state)
        case .cacheDirectory: .managedDirectories(.cache)
        case .logsDirectory: .managedDirectories(.logs)
        case .directory: .string(self, \.directory) { $0.checkDirectory($1) }
        case .user: .string(self, \.user) { $0.checkAccount($1, of: "user") }
        case .group: .string(self, \.group) { $0.checkAccount($1, of: "group") }
        case .umask: .attribute(.umask)
        case .nice: .attribute(.nice)
        case .ulimits: .ulimits
        case .limits: .limits
        case .capabilities: .capabilities
        case .protect: .protections
        case .number: .number
        case .port: .port
        case .socket: .socket
        case .extraPorts: .extraPorts
        case .address: .address
        case .hosts: .hosts
        case .start: .choice(self, \.start, by: \.keyword)
        case .schedule: .schedule
        case .dependsOn: .dependencies
        case .preStart: .preStart
        case .pidFile: .string(self, \.plan.pidFile) { $0.checkFilePath($1, of: "pid_file") }
        case .ready: .ready
        case .health: .health
        case .reload: .reload
        case .successCodes: .successCodes
        case .restart: .restart
        case .stop: .stop
        case .onQuorumLoss: .choice(self, \.onQuorumLoss, by: \.keyword)
        case .freezeLimit: .freezeLimit
        case .leftovers: .leftovers
        case .outsideWork: .outsideWork
        case .unchecked: .unchecked
        case .literal: .literal
        case .logs: .logs
        case .onFailure: .alertHook(self, \.onFailure)
        case .onRecovery: .alertHook(self, \.onRecovery)
        case .alertAfter: .alertAfter
        case .expect: .expect
        }
    }

    static let names = Self.allCases.map(\.rawValue)

    private static let replicasRejection = YAMLFieldRejection.notApplicable(
        "a job runs once at a time; for several, make it a template 'NAME@' and set "
            + "'instances: N' there")

    /// The names that users may try, each with the field to use instead.
    static let rejectedFields = Self.commonMistakes.merging(Self.foreignFields) { own, _ in own }

    private static let commonMistakes: [String: YAMLFieldRejection] = [
        "set": .notApplicable("'set' belongs at the top level of the jobs file"),
        "policy": .belongs(under: "restart"), "delay": .belongs(under: "restart"),
        "max_delay": .belongs(under: "restart"),
        "signal": .belongs(under: "stop"), "grace": .belongs(under: "stop"),
        "require": .belongs(under: "hosts"), "prefer": .belongs(under: "hosts"),
        "spread": .belongs(under: "hosts"), "with": .belongs(under: "hosts"),
        "environment": .synonymFor("env"), "cmd": .synonymFor("command"),
        "exec": .synonymFor("command"),
        "args": .synonymFor("command"), "cwd": .synonymFor("directory"),
        "workdir": .synonymFor("directory"),
        "working_directory": .synonymFor("directory"), "cron": .synonymFor("schedule"),
        "image": .belongs(under: "container"), "volumes": .belongs(under: "container"),
        "entrypoint": .belongs(under: "container"),
        "placement": .synonymFor("hosts"), "labels": .synonymFor("hosts"),
        "log": .synonymFor("logs"),
        "renumbered": .belongs(under: "number"), "sequence": .synonymFor("number"),
        "mailto": .synonymFor("on_failure"), "notify": .synonymFor("on_failure"),
        "alert": .synonymFor("on_failure"), "left_overs": .synonymFor("leftovers"),
        "leftover": .synonymFor("leftovers"),
        "ports": .notApplicable("set 'port: 8080', and add others as 'extra_ports: {NAME: 9090}'"),
        "listen": .synonymFor("port"), "ip": .synonymFor("address"), "vip": .synonymFor("address"),
        "within": .synonymFor("port: {timeout: …}"), "proxy": .belongs(under: "port"),
        "mode": .belongs(under: "socket"),
        "autorestart": .synonymFor("restart"), "autostart": .synonymFor("start"),
        "stopsignal": .synonymFor("stop: {signal: …}"),
        "stopwaitsecs": .synonymFor("stop: {grace: …}"),
        "zone": .synonymFor("schedule: {timezone: …}"), "timezone": .belongs(under: "schedule"),
        "timeout": .belongs(under: "schedule"), "retries": .belongs(under: "schedule"),
        "replicas": Self.replicasRejection, "numprocs": Self.replicasRejection,
        "instances": Self.replicasRejection, "instance": Self.replicasRejection,
    ]
}
