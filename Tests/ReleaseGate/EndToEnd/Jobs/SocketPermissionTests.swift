import TestSupport
import Testing

@testable import ClusterHarness

extension EndToEndTests {
    @Suite("Permissions of job sockets", .enabled(if: Privileges.canChangeUser))
    struct SocketPermissionTests {
        @Test(
            "Every host enforces owner, group and mode on both sockets that reach a job",
            .timeLimit(.minutes(3)))
        func everyHostEnforcesPermissions() throws {
            try Cluster.runFormed(.init(size: 2)) { cluster in
                func declare(_ permissions: String) throws {
                    try cluster.apply(
                        """
                          db: {command: [\(TestPrograms.peer), serve, a.sock], directory: \(cluster.scratch.path),
                            user: \(TestAccount.jobs.name), socket: {path: a.sock\(permissions)}}
                        """)
                }
                let connect =
                    "import socket, sys; s = socket.socket(socket.AF_UNIX); s.connect(sys.argv[1])"
                // The first client connects to the job's socket. The second uses the socket of
                // `holdfast connect`.
                let clients = [
                    "$AS python3 -c \"\(connect); s.shutdown(1); assert b'bye' in s.makefile('rb').read()\" $D/a.sock",
                    "$AS python3 -c \"\(connect); s.send(b'db\\n'); assert s.recv(1) == b'\\n'\" $D/.any",
                ]
                func expect(_ user: UInt32, groups: String = "65534", isAdmitted: Bool) throws {
                    for host in cluster.hosts {
                        let start =
                            "D=\(host.socket.dropLast(5)).d; "
                            + "AS='setpriv --reuid \(user) --regid 65534 --groups \(groups)'; "
                        for client in clients {
                            try cluster.retryUntilSuccess(
                                start + (isAdmitted ? "" : "! ") + client, at: host)
                        }
                    }
                }
                try declare("")
                try expect(TestAccount.jobs.id, isAdmitted: true)
                try expect(65_534, groups: "4242", isAdmitted: false)
                try cluster.expectCommand(
                    "cp \(TestPrograms.command)-cli client && setpriv --reuid 65534 --regid 65534 "
                        + "--clear-groups ./client connect db < /dev/null",
                    status: 77, prints: "set 'group' or 'mode' under 'socket'")
                try declare(", group: 4242")
                try expect(65_534, groups: "4242", isAdmitted: true)
                try expect(65_534, isAdmitted: false)
                try declare(", mode: 0666")
                try expect(65_534, isAdmitted: true)
                try declare("")
                try expect(65_534, groups: "4242", isAdmitted: false)
                try expect(TestAccount.jobs.id, isAdmitted: true)
            }
        }

        @Test(
            "C39: Only the grant reaches a private socket, which ends with its run",
            .timeLimit(.minutes(3)))
        func privateSocket() throws {
            try Cluster.runFormed(.init(size: 1)) { cluster in
                let host = cluster.hosts[0]
                let directory = "\(host.socket.dropLast(5)).d"
                try host.configure("access", "{grants: [{user: nobody, jobs: [web@*]}]}")
                try host.restartAgent()
                try cluster.waitUntilServing()
                try cluster.apply(
                    "  web@: {command: [\(TestPrograms.python)/web.py, serve], max_instances: 5, socket: {}}"
                )
                let curl = "curl -s -H 'Holdfast-Key: web@a' http://a/ --unix-socket"
                let granted = "setpriv --reuid 65534 --regid 65534 --clear-groups"
                // The stranger shares the groups of the job and the agent.
                let stranger = "setpriv --reuid 4242 --regid \(TestAccount.jobs.id) --groups 1"
                let connect = "printf 'GET / HTTP/1.0\\n\\n' |"
                try cluster.expectCommand("\(granted) \(curl) \(directory)/.http", prints: "web@a")
                try cluster.expectCommand(
                    "\(connect) \(granted) holdfast connect web@a", prints: "web@a")
                try cluster.expectCommand(
                    "\(stranger) \(curl) \(directory)/.http", prints: "403 Forbidden")
                try cluster.expectCommand(
                    "\(connect) \(stranger) holdfast connect web@a", status: 77)
                let socket = "\(directory)/.private/*/socket"
                try cluster.expectCommand("\(curl) \(socket)", prints: "web@a")
                for user in [stranger, granted] {
                    try cluster.expectCommand("\(user) \(curl) \(socket)", status: 7)
                }

                try cluster.expectCommand("\(connect) holdfast connect web@b")
                let ended = try #require(try cluster.whereis("web@b", at: host).pid)
                host.killAgent()
                try cluster.expectCommand("kill \(ended); sleep 0.5")
                try host.restartAgent()
                try cluster.retryUntilSuccess("test $(ls \(directory)/.private | wc -l) = 1")
                try cluster.expectCommand("\(granted) \(curl) \(directory)/.http", prints: "web@a")
                try cluster.retryUntilSuccess("holdfast stop web@ && rmdir \(directory)/.private")
            }
        }
    }
}
