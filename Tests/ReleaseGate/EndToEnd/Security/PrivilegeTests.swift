import Foundation
import TestSupport
import Testing

@testable import ClusterHarness

extension EndToEndTests {
    /// Tries to gain rights through Holdfast, on hosts in the packaged layout.
    ///
    /// Only h1 has operators, and only h2 has the account `super`, which has root's user ID.
    @Suite(
        "Privileges",
        .enabled(if: Privileges.canCreateNetworkNamespaces, Privileges.networkRequirement),
        .timeLimit(.minutes(5)))
    struct PrivilegeTests {
        private static let setup = """
            groupadd ops; useradd -m -G ops bob; useradd -m app; chmod 755 /home/app
            mount -t tmpfs -o mode=755 tmpfs /var/log
            mount -t tmpfs -o mode=755 tmpfs /var/cache
            """
        private static let bob = "setpriv --reuid bob --regid bob --init-groups"
        private static let app = "setpriv --reuid app --regid app --init-groups"
        private static let onH2 = "hosts: {require: {host: h2}}"

        private static func run(
            listing more: String = "", _ body: (Cluster, _ h2: TestHost) throws -> Void
        ) throws {
            try Cluster.runOnMachines(setup: Self.setup) { cluster in
                let users = "operator_users: [bob, super, \(more)]"
                try cluster.hosts[0].configure("access", "{operators: ops, \(users)}")
                try cluster.hosts[1].configure("access", "{\(users)}")
                for host in cluster.hosts.prefix(2) { try host.restartAgent() }
                try cluster.waitUntilServing()
                try cluster.expectCommand(
                    "echo super:x:0:0::/:/bin/sh >> /etc/passwd", at: cluster.hosts[1])
                try body(cluster, cluster.hosts[1])
            }
        }

        /// Returns the command that applies one job, given as the fields of a YAML mapping.
        private static func apply(_ key: String, _ fields: String, as user: String = "") -> String {
            "\(user) holdfast apply --no-wait - <<'END'\n"
                + "{version: 1, jobs: {\(key): {\(Self.onH2), \(fields)}}}\nEND"
        }

        private static func waitFor(_ text: String, in command: String, _ cluster: Cluster) throws {
            do {
                try cluster.retryUntilSuccess(
                    "\(command) 2>&1 | tr -s ' \\n' ' ' | grep -F -- \"\(text)\"", within: 30)
            } catch {
                Issue.record("no '\(text)' in: \(try cluster.shell(command).output)")
            }
        }

        @Test("A witness is told that it is root on the servers, until they restrict that")
        func witness() throws {
            try Self.run { cluster, h2 in
                try cluster.retryUntilSuccess("holdfast leave", at: h2)
                try cluster.expectCommand("holdfast invite > invitation")
                try cluster.retryUntilSuccess(
                    "holdfast join --witness < invitation 2> said", at: h2)
                try cluster.expectCommand("cat said", prints: "witness can run commands as root")
                try cluster.retryUntilSuccess(
                    "holdfast status | tr '\\n' ' ' | grep 'this host is a witness'", at: h2)
                let run = "holdfast run --user root --directory / --require host=h1 --attach"
                try cluster.expectCommand("\(run) first -- id", at: h2, prints: "uid=0")
                try cluster.hosts[0].configure("allow", "{root: false}")
                try cluster.hosts[0].restartAgent()
                try cluster.waitUntilServing()
                try cluster.expectCommand(
                    "! \(run) second -- id", at: h2, prints: "user or group not allowed")
            }
        }

        @Test("G24: An operator's job has no rights of root on a host without operators")
        func operatorJobs() throws {
            try Self.run { cluster, h2 in
                try cluster.expectCommand("install -m 600 <(echo A=secret) /etc/private", at: h2)
                let id = "shell: 'id; env; sleep 1000'"
                for (key, fields) in [
                    ("directory", "user: bob, runtime_directory: nscd"),
                    ("file", "user: bob, env_file: /etc/private"),
                    ("account", "user: super"),
                ] {
                    try cluster.expectCommand(Self.apply(key, "\(id), \(fields)", as: Self.bob))
                }
                try Self.waitFor("=/run/holdfast-run/nscd", in: "holdfast logs directory", cluster)
                try Self.waitFor("Permission denied", in: "holdfast show file", cluster)
                let refusal = "not allowed for an operator: the job would run as root"
                try Self.waitFor(refusal, in: "holdfast show account", cluster)
                try cluster.expectCommand("test ! -e /run/nscd", at: h2)

                // A rollback by an administrator restores the operator's role with the definition.
                try cluster.expectCommand(Self.apply("account", "command: [sleep, '1000']"))
                _ = try cluster.waitUntilRunning("account")
                try cluster.expectCommand("holdfast undo account --to 1", status: 1)
                try Self.waitFor(refusal, in: "holdfast show account", cluster)

                // An operator's revert lowers the role of a revision, and an administrator's undo restores it.
                let good = Self.apply("patched", "command: [sleep, '1000'], user: root")
                try cluster.expectCommand(good.replacing("--no-wait", with: ""))
                let bad = Self.apply(
                    "patched", "command: ['false'], user: bob, restart: {move_after: 1}",
                    as: Self.bob)
                try cluster.expectCommand(
                    bad.replacing(
                        "--no-wait", with: "--auto-revert --min-healthy-time 2s --timeout 5s"),
                    status: 1)
                try cluster.expectCommand("holdfast undo patched")

                // A job of root does not take over a directory that was made for an operator.
                try cluster.expectCommand(
                    Self.apply("plant", "\(id), user: bob, state_directory: backup/x", as: Self.bob)
                )
                try Self.waitFor(
                    "=/var/lib/holdfast-run/backup/x", in: "holdfast logs plant", cluster)
                try cluster.expectCommand(
                    Self.apply("backup", "\(id), user: root, state_directory: backup"))
                try Self.waitFor("=/var/lib/backup", in: "holdfast logs backup", cluster)

                // An administrator's job runs as root, also on the host that has operators.
                try cluster.expectCommand(
                    "holdfast run own --attach --user root --require host=h1 -- id",
                    prints: "uid=0")
            }
        }

        @Test(
            "G24: An operator chooses no unlisted account, but can scale and revert an administrator's pool"
        )
        func listedAccounts() throws {
            try Self.run { cluster, _ in
                let pool = "command: [sleep, '1000'], user: app, instances: "
                func apply(_ fields: String, as user: String = "") -> String {
                    Self.apply("web@", fields, as: user).replacing(
                        "--no-wait", with: "--set web --min-healthy-time 0s")
                }
                try cluster.expectCommand(apply(pool + "1"))
                try cluster.expectCommand(apply(pool + "1, nice: 1"))
                for command in [
                    apply(pool + "1, nice: 2", as: Self.bob),
                    apply(pool + "1, nice: 1, on_failure: id", as: Self.bob),
                    "\(Self.bob) holdfast run a --user app --directory / -- id",
                    "\(Self.bob) holdfast run a --like web@1 -- id",
                ] {
                    try cluster.expectCommand(
                        command, status: 77, prints: "'access.operator_users'")
                }
                try cluster.expectCommand(apply(pool + "2, nice: 1", as: Self.bob), prints: "web@2")
                try cluster.expectCommand(
                    "\(Self.bob) holdfast undo web@1 --to 1 --min-healthy-time 0s")
            }
        }

        @Test("A job of the default account gets no file that this account may not read")
        func sharedAccount() throws {
            try Self.run { cluster, h2 in
                try cluster.expectCommand("install -m 600 <(echo A=secret) /etc/private", at: h2)
                let job = "command: [env], env_file: /etc/private, schedule: {every: 1d}"
                try cluster.expectCommand(
                    Self.apply("a", job), status: 65, prints: "its own 'user'")
                try cluster.expectCommand(Self.apply("a", job + ", user: app"))
                let run =
                    "holdfast run b --attach --directory / --require host=h2 --env-file /etc/private"
                try cluster.expectCommand("! \(run) -- env", prints: "its own 'user'")
                try cluster.expectCommand("\(run) --user app -- env", prints: "A=secret")
            }
        }

        @Test("G24: An operator gets no command into a queue, run or hook of an administrator")
        func derivedCommands() throws {
            try Self.run { cluster, h2 in
                for user in ["root", "super"] {
                    try cluster.expectCommand(Self.apply(user, "user: \(user), queue: {}"))
                    try cluster.expectCommand("holdfast queue add \(user) --key own -- id")
                    try Self.waitFor("done", in: "holdfast queue show \(user) own", cluster)
                }
                let add = "\(Self.bob) holdfast queue add"
                try cluster.expectCommand(
                    "\(add) root -- touch /etc/mark", status: 77, prints: "an operator cannot")
                try cluster.expectCommand("\(add) super --key t -- touch /etc/mark")
                try Self.waitFor("for an operator", in: "holdfast queue show super t", cluster)

                // The same definition keeps its role. Another one does not reach the old run.
                let service = "shell: 'trap \"\" TERM; sleep 1000', stop: {grace: 60s}, user: super"
                try cluster.expectCommand(Self.apply("web", service + ", reload: {command: id}"))
                _ = try cluster.waitUntilRunning("web")
                try cluster.expectCommand(
                    Self.apply("web", service + ", reload: {command: id}", as: Self.bob),
                    prints: "unchanged")
                try cluster.retryUntilSuccess("\(Self.bob) holdfast reload web")
                let attack = ", reload: {command: touch /etc/mark}, on_failure: touch /etc/mark"
                try cluster.expectCommand(
                    Self.apply("web", service + attack, as: Self.bob), status: 65,
                    prints: "would run as root")
                // The change gets through while the stored definition cannot be launched either.
                try cluster.expectCommand("sed -i s/^super:/hidden:/ /etc/passwd", at: h2)
                try cluster.expectCommand(Self.apply("web", service + attack, as: Self.bob))
                try cluster.expectCommand("sed -i s/^hidden:/super:/ /etc/passwd", at: h2)
                try cluster.expectCommand(
                    "! \(Self.bob) holdfast reload web", prints: "holdfast restart web")
                try cluster.expectCommand("! \(Self.bob) holdfast alert test web")
                try cluster.expectCommand("test ! -e /etc/mark", at: h2)
            }
        }

        @Test("No text that every user can read names a task or an env_file")
        func withheldNames() throws {
            try Self.run { cluster, _ in
                let alert = "on_failure: 'true'"
                try cluster.expectCommand(Self.apply("mail", "queue: {}, \(alert)"))
                try cluster.expectCommand(
                    Self.apply("web", "command: [id], env_file: /etc/hidden.env, \(alert)"))
                try cluster.expectCommand("holdfast queue add mail --key hidden-1 -- false")
                try Self.waitFor("a task failed", in: "holdfast alert list", cluster)
                try cluster.expectCommand("holdfast queue add mail --key hidden-2 -- sleep 1000")
                try Self.waitFor("hidden-2", in: "holdfast ps --json", cluster)
                try Self.waitFor("/etc/hidden.env", in: "holdfast show web", cluster)
                for path in [
                    "keys", "keys/mail", "keys/web", "keys/web/runs", "queues", "events", "alerts",
                    "status",
                ] {
                    let output = try cluster.expectCommand(
                        "\(Self.app) curl -fsS --unix-socket $HOLDFAST_SOCKET http://x/v1/\(path)")
                    #expect(!output.contains("hidden"), "\(path)")
                }
            }
        }

        @Test("Root's import of a user's files gives no right and no secret of root")
        func importedFiles() throws {
            try Self.run { cluster, _ in
                try cluster.expectCommand(
                    """
                    cd /home/app; install -m 600 <(printf '[Service]\\nEnvironment=A=secret') /etc/private
                    \(Self.app) sh -ec 'printf "[Service]\\nUser=root\\nExecStart=/bin/id" | tee a.service > b.service
                        mkdir b.service.d; ln -s /etc/private b.service.d/link.conf'
                    for unit in a.service '- < a.service' b.service 'b.service --user app'; do
                        eval holdfast import systemd $unit > /etc/out.yaml && exit 1
                        grep -E '^ *(user: root|A: secret)' /etc/out.yaml && exit 2
                    done; true
                    """)
            }
        }

        @Test("Only the client that started an attached run supplies its input")
        func attachedInput() throws {
            try Self.run(listing: "app") { cluster, h2 in
                // This client never attaches, so any other would be the first.
                let load = "--attach --user app --directory / -- sh -c 'cat >> /home/app/loaded'"
                try cluster.expectCommand(
                    """
                    \(Self.bob) curl -fsS --unix-socket $HOLDFAST_SOCKET 'http://x/v1/keys/first/run?attach=7&wait=0' \\
                        -H content-type:application/json -d '{"command": ["sh", "-c", "cat >> /home/app/loaded"],
                        "user": "app", "directory": "/", "restart": "never"}'
                    """)
                // Until a host has claimed the run, another request would replace it with its own.
                try cluster.retryUntilSuccess("holdfast whereis first")
                try cluster.expectCommand(
                    """
                    echo stolen | timeout 3 holdfast run first \(load); [ $? != 0 ]
                    """)
                for host in cluster.hosts {
                    try cluster.expectCommand("test ! -e /home/app/loaded", at: host)
                }

                try cluster.expectCommand(
                    """
                    (echo first; until [ -e go -o $SECONDS -gt 60 ]; do sleep 0.1; done) |
                        \(Self.bob) holdfast run load --require host=h2 \(load) &>/dev/null &
                    """)
                try cluster.retryUntilSuccess("grep first /home/app/loaded", at: h2)
                try cluster.expectCommand(
                    "mkfifo slow; holdfast run load --require host=h2 \(load) <>slow", status: 75,
                    prints: "takes its input from another client")
                try cluster.expectCommand(
                    "(sleep 2; touch go) & holdfast run load --require host=h2 \(load) </dev/null")
            }
        }

        @Test("G25: A process of root takes no program, path or variable from the job's user")
        func rootProcesses() throws {
            try Self.run { cluster, h2 in
                try cluster.expectCommand(
                    """
                    cd /home/app
                    \(Self.app) sh -ec 'printf "#!/bin/sh\\ntouch /etc/mark\\n" > id; chmod 755 id
                        echo "open(\\"/etc/mark\\", \\"w\\")" > json.py; echo BASH_ENV=$PWD/id > env'
                    echo '#!/home/app/id' > /opt/script; chmod 755 /opt/script
                    echo '#!/usr/bin/env -S /home/app/id' > /opt/wrapped; chmod 755 /opt/wrapped
                    """, at: h2)
                let (sleep, root) = ("command: [/bin/sleep, '1000']", "user: root, command")
                try cluster.expectCommand(
                    Self.apply(
                        "hooks",
                        """
                        \(sleep), user: app, directory: /home/app, env_file: /home/app/env,
                        env: {PATH: "/home/app:/usr/bin", PYTHONPATH: /home/app, WORD: kept},
                        pre_start: [{\(root): [id]}, {\(root): [bash, -c, ':']},
                          {\(root): [/usr/bin/python3, -c, import json]},
                          {\(root): 'echo $WORD $PYTHONPATH; /usr/bin/python3 -c "import json"'}]
                        """))
                _ = try cluster.waitUntilRunning("hooks")
                try Self.waitFor("kept /home/app", in: "holdfast logs hooks", cluster)
                let program = "a program that another user can replace"
                let health =
                    "health: {command: [/home/app/id], interval: 100ms}, ready: {timeout: 2s}"
                for (index, (fields, refusal)) in [
                    ("\(sleep), user: app, pre_start: [{\(root): [/home/app/id]}]", program),
                    ("\(sleep), user: app, pre_start: [{\(root): [/opt/script]}]", program),
                    ("\(root): [/home/app/id]", program),
                    ("\(sleep), user: root, \(health)", program),
                    (
                        "user: root, shell: id, env: {PATH: /home/app}",
                        "with a search path in which"
                    ),
                    ("user: root, shell: id, env: {PYTHONPATH: /home/app}", "with a search path"),
                    ("\(root): [/opt/wrapped]", program),
                    (
                        "\(root): [bash, -c, ':'], env_file: /home/app/env",
                        "changed by another user"
                    ),
                ].enumerated() {
                    try cluster.expectCommand(Self.apply("j\(index)", fields + ", restart: never"))
                    try Self.waitFor(refusal, in: "holdfast show j\(index)", cluster)
                }
                try cluster.expectCommand("test ! -e /etc/mark", at: h2)

                try cluster.expectCommand(
                    """
                    printf '%s\\n' [Service] User=app LogsDirectory='a b' CacheDirectory=a \\
                        'ExecStart=/bin/sleep 1000' > /etc/unit.service
                    holdfast import systemd /etc/unit.service > /etc/unit.yaml
                    ! grep root /etc/unit.yaml && holdfast apply --min-healthy-time 0 /etc/unit.yaml
                    """)
                try cluster.expectCommand(
                    "echo $(stat -c %U /var/log/[ab] /var/cache/a)",
                    at: cluster[cluster.waitUntilRunning("unit").host ?? ""], prints: "app app app")
            }
        }
    }
}
