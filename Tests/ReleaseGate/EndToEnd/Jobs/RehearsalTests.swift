import Glibc
import TestSupport
import Testing

@testable import ClusterHarness

extension EndToEndTests {
    /// Compares rehearsals with real launches, on hosts with guard, agent and jobs as different users.
    @Suite(
        "Rehearsals (G34, C36, C46)",
        .enabled(if: Privileges.canCreateNetworkNamespaces, Privileges.networkRequirement),
        .timeLimit(.minutes(6)))
    struct RehearsalTests {
        private static let setup = #"""
            groupadd ops; useradd -m -G ops bob; useradd -m app
            mount -t tmpfs -o mode=755 tmpfs /var/log
            mkdir -p /opt/t/open; cd /opt/t; install -d -m 777 out; install -d -m 700 private
            printf '#!/bin/sh\ntouch /opt/t/out/ran-$HOLDFAST_KEY\n' >work; chmod 755 work
            cp work private/; install -m 700 work roots; install -m 644 work plain; install -o app work apps
            install -m 711 /bin/true unreadable; ln -s work link; ln -s gone dangling
            printf '#!/no/sh\n' >orphan; printf '#!/bin/sh\r\n' >windows; printf '#!/opt/t/roots\n' >nested
            echo true >bare; chmod 755 orphan windows nested bare
            echo A=1 >good.env; printf 'A=1\nhunter2\n' >unclear.env; install -m 600 good.env secret.env
            echo PATH=/opt/t:/usr/bin:/bin >path.env
            install -d -o bob /var/lib/t-taken; touch /var/cache/t-file
            install -d -o app /run/t-full; install -o app work /run/t-full/old
            """#
        private static let bob = "setpriv --reuid bob --regid bob --init-groups"
        private static let snapshot = #"""
            find /opt /var/lib /var/cache /var/log /run -maxdepth 3 -name .layers -prune -o \
                \( -path '*/t-*' -o -path '/opt/t/*' -o -path '*/holdfast-run*' \) -printf '%p %u %m %T@\n' | sort
            """#

        private static func run(_ body: (Cluster) throws -> Void) throws {
            try Cluster.runOnMachines(setup: Self.setup, body)
        }

        private static func file(_ key: String, _ fields: String, on host: String? = "h1") -> String
        {
            let pin = host.map { "hosts: {require: {host: \($0)}}, " } ?? ""
            return "- <<'END'\n{version: 1, set: \(key), jobs: {\(key): {\(pin)\(fields)}}}\nEND"
        }

        /// Expects that a rehearsal leaves no trace, and has the verdict of the launch that follows it.
        private static func compare(
            _ jobs: [(fields: String, launches: Bool)], named prefix: String = "j",
            as user: String = "",
            in cluster: Cluster
        ) throws {
            for (index, job) in jobs.enumerated() {
                let file = Self.file("\(prefix)\(index)", job.fields + ", restart: never")
                let status: Int32 = job.launches ? 0 : 1
                let before = try cluster.expectCommand(Self.snapshot, prints: "/opt/t/work")
                let said = try cluster.expectCommand(
                    "\(user) holdfast check --cluster " + file, status: status)
                #expect(
                    said.contains("cannot run on h1") == !job.launches, "\(job.fields): \(said)")
                #expect(!said.contains("hunter2") && !said.contains("did not finish"), "\(said)")
                #expect(try cluster.expectCommand(Self.snapshot) == before, "\(job.fields)")
                let launch = try cluster.shell(
                    "\(user) holdfast apply --min-healthy-time 0s " + file)
                #expect((launch.status == 0) == job.launches, "\(job.fields): \(launch.output)")
            }
        }

        @Test("Each step has the verdict of a real launch, and leaves no trace")
        func steps() throws {
            let work = "user: app, command: [/opt/t/work]"
            let programs = [
                ("work", true), ("link", true), ("apps", true), ("unreadable", true),
                ("gone", false),
                ("dangling", false), ("private/work", false), ("roots", false), ("plain", false),
                ("open", false), ("orphan", false), ("windows", false), ("nested", false),
                ("bare", false),
            ]
            let others = [
                ("user: nobody-such, command: [/opt/t/work]", false),
                (work + ", group: no-such", false),
                ("user: holdfast, command: [/opt/t/work]", false),
                ("user: root, command: [/opt/t/roots]", true),
                ("user: root, command: [/opt/t/apps]", false),
                (work + ", capabilities: [net_bind_service]", true),
                (work + ", directory: /opt/t/open", true),
                (work + ", directory: /opt/t/gone", false),
                (work + ", directory: /opt/t/private", false),
                ("user: app, command: [work], directory: /opt, env: {PATH: 't:/bin'}", true),
                ("user: app, command: [work]", false),
                ("user: app, command: [work], env: {PATH: '/opt/t:/bin'}", true),
                ("user: app, command: [work], env_file: /opt/t/path.env", true),
                ("user: app, command: [work], env_file: /opt/t/good.env", false),
                (work + ", env_file: /opt/t/secret.env", true),
                (work + ", env_file: -/opt/t/gone", true),
                (work + ", env_file: /opt/t/gone", false),
                (work + ", env_file: /opt/t/unclear.env", false),
                (work + ", env_file: /opt/t/unclear.env, unchecked: env_file", true),
                ("command: [/opt/t/work], env_file: /opt/t/secret.env", false),
                (
                    work
                        + ", state_directory: t-new, logs_directory: t-log, directory: /var/lib/t-new",
                    true
                ),
                (work + ", runtime_directory: t-full", true),
                (work + ", state_directory: t-taken", false),
                (work + ", cache_directory: t-file", false),
                ("user: app, shell: /opt/t/bare", true),
                ("user: app, shell: exec /opt/t/roots now", false),
                (work + ", pre_start: [[/opt/t/gone]]", false),
                (
                    "user: app, command: [/opt/t/out/made], pre_start: [[cp, /opt/t/work, /opt/t/out/made]]",
                    true
                ),
                (
                    work
                        + ", directory: /opt/t/later, pre_start: [{user: root, command: [mkdir, /opt/t/later]}]",
                    false
                ),
                (
                    work
                        + ", directory: /home/app/later, pre_start: [{user: root, command: [mkdir, /home/app/later]}]",
                    true
                ),
                (work + ", pre_start: [{user: root, command: [/opt/t/apps]}]", false),
                (
                    "user: app, container: {image: localhost/absent, volumes: ['/opt/t/gone:/a']}",
                    false
                ),
            ]
            try Self.run { cluster in
                let commands = programs.map { ("user: app, command: [/opt/t/\($0)]", $1) }
                try Self.compare(commands + others, in: cluster)
            }
        }

        @Test(
            "The rules of the host and the rights of an operator have the verdict of a real launch")
        func rules() throws {
            try Self.run { cluster in
                let host = cluster.hosts[0]
                try host.configure("access", "{operators: ops, operator_users: [app]}")
                try host.restartAgent()
                try cluster.waitUntilServing()
                let work = "user: app, command: [/opt/t/work]"
                try Self.compare(
                    [
                        (work + ", state_directory: t-own", true),
                        (work + ", env_file: /opt/t/secret.env", false),
                        (work + ", env_file: /opt/t/unclear.env", false),
                        ("user: root, command: [/opt/t/work]", false),
                        ("user: bob, command: [/opt/t/work]", false),
                    ], named: "o", as: Self.bob, in: cluster)
                try cluster.expectCommand(
                    "\(Self.bob) holdfast check --cluster " + Self.file("wide", work, on: nil),
                    status: 1,
                    prints: "on h2, h3", "operator_users")
                // An operator's change gives the job an operator's rights.
                let secret = "user: app, command: [sleep, 600], env_file: /opt/t/secret.env"
                try cluster.expectCommand(
                    "holdfast apply --min-healthy-time 0s " + Self.file("kept", secret))
                try cluster.expectCommand(
                    "\(Self.bob) holdfast apply "
                        + Self.file("kept", secret + ", description: mine"), status: 65,
                    prints: "Permission denied")

                try host.configure("allow", "{directories: [/opt/t], shell: false}")
                try host.restartAgent()
                try cluster.waitUntilServing()
                try Self.compare(
                    [
                        ("user: app, command: [/opt/t/unreadable]", true),
                        ("user: app, command: [/bin/true]", false),
                        ("user: app, shell: 'true'", false),
                        ("user: app, command: [/opt/t/unreadable], directory: /etc", false),
                        ("user: app, command: [/opt/t/unreadable], env: {LD_PRELOAD: x}", false),
                    ], named: "r", in: cluster)
            }
        }

        @Test("apply refuses only what would be worse off, and cannot start on any host")
        func refusals() throws {
            try Self.run { cluster in
                func apply(_ program: String, _ more: String = "", key: String = "backup") -> String
                {
                    let fields =
                        "user: app, command: [/opt/t/\(program)], schedule: {every: 300d}\(more)"
                    return "holdfast apply " + Self.file(key, fields, on: nil)
                }
                try cluster.expectCommand(
                    apply("private/work"), status: 65, prints: "no host can launch it")
                try cluster.expectCommand(
                    apply("work", ", on_failure: [/opt/t/gone]"), prints: "cannot use 'on_failure'")
                try cluster.expectCommand(
                    apply("private/work"), status: 65, prints: "Permission denied")
                try cluster.expectCommand(
                    apply("private/work").replacing(
                        "jobs: {",
                        with: "jobs: {tool: {command: [id], type: once, start: on-demand}, "),
                    status: 65, prints: "Permission denied")
                try cluster.expectCommand("holdfast run-now backup --wait")

                try cluster.expectCommand("cp /opt/t/work /opt/t/second", at: cluster.hosts[1])
                try cluster.expectCommand(apply("second"), prints: "cannot run on h1, h3")
                try cluster.retryUntilSuccess("holdfast status | grep 'cannot run on h1, h3'")
                try cluster.expectCommand("cp /opt/t/work /opt/t/second")
                try cluster.retryUntilSuccess("holdfast status | grep 'cannot run on h3'")
                for host in cluster.hosts.prefix(2) {
                    try cluster.expectCommand("rm /opt/t/second", at: host)
                }
                try cluster.expectCommand(apply("third"), prints: "cannot run on h1, h2, h3")

                try cluster.expectCommand(
                    """
                    holdfast apply - <<'END'
                    {version: 1, set: late, defaults: {user: app, hosts: {require: {host: h1}}}, jobs: {
                      install: {command: [cp, /opt/t/work, /opt/t/out/late], type: once},
                      late: {command: [/opt/t/out/late], schedule: {every: 300d}}}}
                    END
                    holdfast run-now late --wait
                    """)
                try cluster.expectCommand(
                    """
                    set -e; holdfast apply - <<'END'
                    {version: 1, set: pair, defaults: {user: app, hosts: {require: {host: h1}}}, jobs: {
                      app: {command: [sleep, 600], state_directory: t-app},
                      dump: {command: [id], directory: /var/lib/t-app, schedule: {every: 300d}}}}
                    END
                    holdfast run-now dump --wait
                    """)
            }
        }

        @Test(
            "A hung mount refuses nothing, and delays neither other jobs nor the guard",
            .enabled(if: access("/dev/fuse", W_OK) == 0, "requires /dev/fuse"))
        func hungMount() throws {
            try Self.run { cluster in
                // Nobody reads the requests of this file system.
                try cluster.expectCommand(
                    """
                    mkdir /srv/hung; exec 9<>/dev/fuse
                    mount -i -t fuse -o fd=9,rootmode=40000,user_id=0,group_id=0,allow_other hung /srv/hung
                    (until [ -e /opt/t/out/over -o $SECONDS -gt 120 ]; do sleep 0.1; done) &>/dev/null &
                    """)
                defer { _ = try? cluster.shell("touch /opt/t/out/over") }
                let schedule = "user: app, schedule: {every: 300d}, command: "
                for key in ["a", "b", "c"] {
                    try cluster.expectCommand(
                        "holdfast apply " + Self.file(key, schedule + "[/srv/hung/\(key)]"),
                        prints: "h1 did not finish")
                }
                let runners =
                    "pgrep -cf 'holdfast-run [-]-rehearse' -P \(cluster.hosts[0].guardProcess?.processID ?? 0)"
                try cluster.expectCommand(runners + " | grep -x 1")
                try cluster.expectCommand(
                    "holdfast apply " + Self.file("d", schedule + "[/opt/t/roots]"), status: 65)
                try cluster.expectCommand(
                    "holdfast run e --attach --directory / --require host=h1 -- true")
                try cluster.expectCommand("touch /opt/t/out/over")
                try cluster.retryUntilSuccess("holdfast status | grep 'cannot run on h1'")
            }
        }

        @Test("A job does not begin again on empty state, until a person creates the directory")
        func lostState() throws {
            try Self.run { cluster in
                let count = "user: app, state_directory: t-count, shell: 'echo >>runs"
                try cluster.expectCommand(
                    "holdfast apply " + Self.file("tick", count + "', schedule: {every: 300d}"))
                try cluster.expectCommand("holdfast run-now tick --wait && rm -r /var/lib/t-count")
                let advice = "install -d -o app /var/lib/t-count"
                for _ in 0..<2 {
                    try cluster.expectCommand(
                        "! holdfast run-now tick --wait && test ! -e /var/lib/t-count",
                        prints: "/var/lib/t-count is gone")
                }
                try cluster.expectCommand("holdfast logs tick", prints: advice)
                try cluster.expectCommand(
                    "holdfast get tick | holdfast check --local -", status: 1, prints: advice)
                let renamed = Self.file("tick", count + "', schedule: {every: 300d}").replacing(
                    "{tick:", with: "{tock:")
                try cluster.expectCommand(
                    "holdfast apply --prune --yes " + renamed, status: 65, prints: advice)
                try cluster.expectCommand(advice + " && holdfast run-now tick --wait")
            }
        }
    }
}
