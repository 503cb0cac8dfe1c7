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
    }
}
