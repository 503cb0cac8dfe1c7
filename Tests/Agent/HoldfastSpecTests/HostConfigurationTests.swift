import HoldfastAddresses
import HoldfastCore
import HoldfastRecords
import HoldfastSessions
import HoldfastSpec
import Testing

@Suite("Host configuration")
struct HostConfigurationTests {
    static let minimalFile = """
        name: h1
        listen: 127.0.0.1:7411

        """

    private static func configurationErrors(_ text: String, file: String = "f") -> [String] {
        do throws(InvalidConfigFileError) {
            _ = try HostConfiguration.parse(text: text, file: file)
            return []
        } catch {
            return error.errors.map(\.description)
        }
    }

    @Test("A minimal file gets every default, with paths relative to the file")
    func defaults() throws {
        let host = try HostConfiguration.parse(text: Self.minimalFile, file: "dev/h1/holdfast.yaml")
        let expected = HostConfiguration(
            name: try HostName("h1"), labels: [], dataDirectory: "dev/h1/data",
            logsDirectory: "dev/h1/logs", socket: "dev/h1/holdfast.sock",
            guardSocket: "dev/h1/guard.sock", listen: try PeerAddress("127.0.0.1:7411"),
            users: .agentUser, lease: .defaults())
        #expect(host == expected)
        #expect(
            try HostConfiguration.parse(text: Self.minimalFile, file: "h").dataDirectory == "data")
        let rooted = try HostConfiguration.parse(text: Self.minimalFile, file: "/h")
        #expect(rooted.dataDirectory == "/data")
    }

    @Test("A standalone host needs no listen address")
    func listenIsOptional() throws {
        #expect(try HostConfiguration.parse(text: "name: h1", file: "f").listen == nil)
    }

    @Test("Cluster settings in the file are rejected with the command to use instead")
    func rejectsClusterSettings() {
        let lines = [
            "cluster: {name: prod, size: 3, hosts: {h1: \"127.0.0.1:7411\"}}", "size: 3",
            "hosts: {}",
        ]
        let found = lines.map { Self.configurationErrors(Self.minimalFile + $0) }
        #expect(
            found == [
                [
                    "f:3:1: 'cluster' is not a field: remove it, then run 'holdfast "
                        + "init NAME' and 'holdfast invite' on the first host, and 'holdfast "
                        + "join' on the others"
                ],
                [
                    "f:3:1: 'size' is not a field: voters are assigned automatically; "
                        + "see 'holdfast voters'"
                ],
                [
                    "f:3:1: 'hosts' is not a field: add hosts with 'holdfast join'"
                ],
            ])
    }

    @Test("An unquoted number or Boolean is not a valid path")
    func pathMustBeString() {
        #expect(
            Self.configurationErrors(Self.minimalFile + "socket: 5")
                == ["f:3:9: 'socket' is 5, which is not a path (did you mean './5'?)"])
        #expect(Self.configurationErrors(Self.minimalFile + "data: true").count == 1)
        #expect(Self.configurationErrors(Self.minimalFile + "socket: \"5\"\ndata: ./6").isEmpty)
    }

    @Test("Every field is parsed")
    func allFields() throws {
        let host = try HostConfiguration.parse(
            text: """
                name: a.example
                labels: {zone: eu, disk: ssd}
                data: /var/lib/x
                logs: l
                socket: /run/x.sock
                guard_socket: g.sock
                listen: a.example:7411
                users: [app, "1000"]
                lease: {term: 10s, heartbeat: 500ms, soft: 4s, fence: 5s, wake_up: 100ms,
                        kill: 1s, clock_rate_bound: 0.01}
                """, file: "/etc/holdfast/holdfast.yaml")
        #expect(host.labels.map(\.name) == ["disk", "zone"])
        #expect(host.dataDirectory == "/var/lib/x")
        #expect(host.logsDirectory == "/etc/holdfast/l")
        #expect(host.guardSocket == "/etc/holdfast/g.sock")
        #expect(host.users == .only(["app", "1000"]))
        #expect(
            host.lease
                == LeaseSettings(
                    leaseDuration: .seconds(10), heartbeatInterval: .milliseconds(500),
                    softDeadline: .seconds(4),
                    hardDeadline: .seconds(5), wakeUpLatency: .milliseconds(100),
                    killDuration: .seconds(1),
                    clockRateBound: 0.01))
        let any = try HostConfiguration.parse(text: Self.minimalFile + "users: any\n", file: "f")
        #expect(any.users == .any)
        #expect(any.access == .init(others: .state, group: nil))
        let open = try HostConfiguration.parse(
            text: Self.minimalFile + "access: {others: everything, group: ops}\n", file: "f")
        #expect(open.access == .init(others: .everything, group: "ops"))
        #expect(open.access.http == .state)
        let closed = try HostConfiguration.parse(
            text: Self.minimalFile + "access: {http: nothing}\n", file: "f")
        #expect(closed.access.http == .nothing && closed.access.others == .state)
    }

    @Test("Omitted lease settings are derived from 'term'")
    func leaseDefaults() throws {
        let host = try HostConfiguration.parse(
            text: Self.minimalFile + "lease: {term: 2s}", file: "f")
        #expect(host.lease == .defaults(leaseDuration: .seconds(2)))
    }

    @Test(
        "An invalid field is rejected with a specific error",
        arguments: [
            (
                "nam: x",
                ["f:3:1: unknown field 'nam' in the host configuration (did you mean 'name'?)"]
            ),
            ("fence: 3s", ["f:3:1: 'fence' belongs under 'lease'"]),
            (
                "tls: {}",
                [
                    "f:3:1: 'tls' is not a field: connections between hosts always use "
                        + "TLS and are authenticated by host keys"
                ]
            ),
            (
                "labels: {host: h1}",
                ["f:3:16: the label 'host' is reserved for the name of the host"]
            ),
            ("data: \"\"", ["f:3:7: 'data' is '', which is not a valid path"]),
            ("data: logs", ["f:3:7: 'data' and 'logs' are both 'logs'"]),
            ("data: .//logs/", ["f:3:7: 'data' and 'logs' are both 'logs'"]),
            (
                "allow: {root: yes}",
                ["f:3:15: 'root' is 'yes', which is not true or false (did you mean true?)"]
            ),
            (
                "access: {others: all, group: \"\"}",
                [
                    "f:3:18: 'others' is 'all', which is not one of nothing, state, everything",
                    "f:3:30: 'group' is '', which is not a valid user or group name",
                ]
            ),
            (
                "access: {other: state}",
                ["f:3:10: unknown field 'other' in access (did you mean 'others'?)"]
            ),
            (
                "access: {locks: a}",
                ["f:3:17: 'locks' must be a list of lock names, such as [reports, users/*]"]
            ),
            (
                "access: {locks: [a*b]}",
                ["f:3:18: 'a*b' is not a lock name, or a prefix followed by one '*'"]
            ),
            (
                "access: {grants: [{queues: [q]}]}",
                ["f:3:19: a grant requires either 'user' or 'group'"]
            ),
            (
                "access: {grants: [{user: a, buckets: {.tasks: read}}]}",
                ["f:3:39: '.tasks' is not a bucket name, or a prefix followed by one '*'"]
            ),
            ("discover: {}", ["f:3:11: 'discover' requires exactly one of 'dns' and 'exec'"]),
            (
                "discover: {exec: /bin/peers}",
                ["f:3:18: 'exec' must be a list of arguments"]
            ),
            ("root: false", ["f:3:1: 'root' belongs under 'allow'"]),
            (
                "allow: {directories: /opt, shell: no}",
                [
                    "f:3:22: 'directories' must be a list of paths, such as [/opt/app]",
                    "f:3:35: 'shell' is 'no', which is not true or false (did you mean false?)",
                ]
            ),
            (
                "allow: {directories: [opt]}",
                ["f:3:23: 'opt' is not an absolute path, such as /opt/app"]
            ),
            ("others: state", ["f:3:1: 'others' belongs under 'access'"]),
            ("access: state", ["f:3:9: access must be a mapping, not a single value"]),
            ("users: app", ["f:3:8: 'users' must be a list of users, or 'any'"]),
            (
                "users: []",
                [
                    "f:3:8: 'users' is empty, so no job could run; remove it to allow "
                        + "only the agent's user"
                ]
            ),
            ("users: [a, a]", ["f:3:12: 'a' is given twice"]),
            ("lease: {term: 500ms}", ["f:3:15: term must be 1s to 10m, not 500ms"]),
            (
                "lease: {fence: 4.8s}",
                [
                    "f:3:16: unsafe: fence + wake_up + kill ≤ term × (1 − ρ) / (1 + ρ) does not "
                        + "hold: 4.8s + 300ms + 1.2s = 6.3s > 5.976s (term 6s, ρ 0.002); a second "
                        + "instance could start before the first is killed. "
                        + "Lower fence or raise term"
                ]
            ),
            (
                "lease: {clock_rate_bound: nan}",
                ["f:3:27: 'clock_rate_bound' is 'nan', which is not a number such as 0.002"]
            ),
            (
                "lease: {clock_rate_bound: 0.5}",
                ["f:3:27: clock_rate_bound must be at least 0 and below 0.1, not 0.5"]
            ),
            (
                "lease: {heartbeat: 2s}",
                [
                    "f:3:20: heartbeat (2s) must be at most half of soft (3.6s), or one lost "
                        + "heartbeat would stop jobs from starting"
                ]
            ),
            (
                "lease: {wakeup: 1s}",
                ["f:3:9: unknown field 'wakeup' in lease (did you mean 'wake_up'?)"]
            ),
        ])
    func invalidFields(line: String, expected: [String]) {
        #expect(Self.configurationErrors(Self.minimalFile + line) == expected)
    }

    @Test(
        "A missing or invalid name, or an invalid listen address, is rejected",
        arguments: [
            ("", ["f:1:1: the file is empty; begin it with 'name: HOST'"]),
            ("labels: {}", ["f:1:1: 'name' is required"]),
            (
                "name: H1",
                [
                    "f:1:7: invalid host name 'H1': a host name can contain only a-z, "
                        + "0-9, '-' and '.', and must begin and end with a letter or digit"
                ]
            ),
            (
                "name: h1\nlisten: 127.0.0.1",
                [
                    "f:2:9: 'listen' is '127.0.0.1', which is not an address such as "
                        + "127.0.0.1:7411: the port is missing; use HOST:PORT"
                ]
            ),
        ])
    func invalidNameOrAddress(text: String, expected: [String]) {
        #expect(Self.configurationErrors(text) == expected)
    }

    @Test("The configured name overrides the stored name, which overrides the hostname")
    func storedName() throws {
        func name(_ text: String) throws -> String {
            try HostConfiguration.parse(bytes: Array(text.utf8), file: "f", machineName: "new") {
                $0 == "/data" ? try? HostName("old") : nil
            }.name.text
        }
        #expect(try name("data: /data") == "old")
        #expect(try name("data: /empty") == "new")
        #expect(try name("data: /data\nname: set") == "set")
    }

    @Test("'advertise' must be a specific address and requires 'listen'")
    func advertise() throws {
        let start = "name: h1\nlisten: 0.0.0.0:7411\n"
        let file = try HostConfiguration.parse(
            text: start + "advertise: a.example:17411", file: "f")
        #expect(try file.advertise == PeerAddress("a.example:17411"))
        #expect(
            Self.configurationErrors(start + "advertise: 0.0.0.0:7411").joined().contains(
                "other hosts cannot connect"))
        #expect(
            Self.configurationErrors("name: h1\nadvertise: a:1").joined().contains("needs 'listen'")
        )
    }

    @Test("The name defaults to the machine's hostname if that is usable")
    func nameDefaultsToHostname() throws {
        func name(_ machine: String?) throws -> String {
            try HostConfiguration.parse(text: "labels: {}", file: "f", machineName: machine).name
                .text
        }
        #expect(try name("db1") == "db1")
        #expect(try name("db1.example.org") == "db1")
        let failure = try #require(throws: InvalidConfigFileError.self) { try name("localhost") }
        #expect(failure.description.contains("the hostname 'localhost' cannot be used"))
        #expect(throws: InvalidConfigFileError.self) { try name("_") }
        #expect(throws: InvalidConfigFileError.self) { try name(nil) }
    }

    @Test(
        "'user' is the default user of jobs, and the only allowed one unless 'users' is set"
    )
    func defaultUser() throws {
        func read(_ text: String) throws -> HostConfiguration {
            try HostConfiguration.parse(text: "name: h1\n" + text, file: "f")
        }
        #expect(try read("").user == nil)
        let alone = try read("user: jobs")
        #expect(alone.user == "jobs" && alone.users == .only(["jobs"]))
        #expect(try read("user: jobs\nusers: any").users == .any)
        #expect(throws: InvalidConfigFileError.self) { try read("user: [jobs]") }
    }

    @Test("A socket path must fit the kernel's length limit")
    func socketPathLimit() {
        let directory = String(repeating: "d", count: 94)
        #expect(Self.configurationErrors(Self.minimalFile, file: directory + "/f").count == 1)
        #expect(
            Self.configurationErrors(Self.minimalFile, file: directory.dropLast() + "/f").isEmpty)
    }
}
