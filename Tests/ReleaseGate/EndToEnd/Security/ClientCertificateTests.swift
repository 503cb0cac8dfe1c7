import Foundation
import HoldfastAPI
import HoldfastCommand
import TestSupport
import Testing

@testable import ClusterHarness

extension EndToEndTests {
    @Suite("Client certificates")
    struct ClientCertificateTests {
        @Test(
            "A client uses the second address of a name if the first one is silent",
            .enabled(if: Privileges.canMount, "needs a mount namespace"), .timeLimit(.minutes(3)))
        func secondAddress() throws {
            try Cluster.run(Cluster.Options(size: 1)) { cluster in
                let (host, port) = (cluster.hosts[0], try FreePorts.find(1)[0])
                let make = TestPrograms.examples + "/certificates/make"
                try cluster.expectCommand(
                    """
                    \(make) api DNS:api.test && \(make) ci &&
                    chown -R \(TestAccount.agent.name): api && chmod 644 ca.pem
                    """)
                let api = """
                    api: {listen: "127.0.0.2:\(port)", certificate: ../api/cert.pem, key: ../api/key.pem,
                      client_ca: ../ca.pem, roles: {ci: operator}}
                    """
                try TestFile.write(
                    cluster.configuration(of: host, appending: api), to: host.configurationPath)
                try cluster.start()
                // A listener with a full backlog ignores further connection attempts.
                try cluster.expectCommand(
                    """
                    printf '127.0.0.%s api.test\\n' 1 2 >hosts
                    export HOLDFAST_CERTIFICATES=ci HOLDFAST_ADDRESS=https://api.test:\(port)
                    RESOLV_MULTI=on unshare --mount python3 -c '
                    import socket, subprocess, sys
                    silent = socket.create_server(("127.0.0.1", \(port)), backlog=0)
                    waiting = socket.create_connection(silent.getsockname())
                    sys.exit(subprocess.call(["bash", "-ec", sys.argv[1]]))' '
                    mount --bind hosts /etc/hosts
                    holdfast kv put large "$(printf %60000s end)" >/dev/null
                    holdfast kv get large | holdfast run count --attach --directory / -- tr -d " "'
                    """, prints: "end")
            }
        }

        @Test(
            "A certificate grants only its role's access, and other clients get none",
            .timeLimit(.minutes(3)))
        func rolesLimitAccess() throws {
            try Cluster.run(Cluster.Options(size: 1)) { cluster in
                let (host, port) = (cluster.hosts[0], try FreePorts.find(1)[0])
                let make = TestPrograms.examples + "/certificates/make"
                let setup = try cluster.shell(
                    """
                    \(make) api IP:127.0.0.1 && for name in anna ci board eve; do \(make) $name; done &&
                    chown -R \(TestAccount.agent.name): api && chmod 644 ca.pem &&
                    mkdir other && cd other && \(make) anna && \(make) ci && cp ../ca.pem anna
                    """)
                try #require(setup.status == 0, "\(setup.output)")
                let api = """
                    access: {others: everything}
                    api: {listen: "127.0.0.1:\(port)", certificate: ../api/cert.pem, key: ../api/key.pem,
                      client_ca: ../ca.pem, roles: {anna: admin, ci: operator, board: viewer}}
                    """
                try TestFile.write(
                    cluster.configuration(of: host, appending: api), to: host.configurationPath)
                try cluster.start()
                let cases: [(String, String, Int32, String)] = [
                    ("ci", "run web --directory / -- sh -c 'echo secret; sleep 99'", 0, "h1"),
                    ("ci", "kv put a b", 0, "b"),
                    ("ci", "invite", 77, "but cannot administer the cluster"),
                    ("anna", "invite", 0, "hf1-"), ("anna", "logs web", 0, "secret"),
                    ("anna", "lock a -- true", 64, "only watch processes on its own host"),
                    ("board", "events", 0, "web run by ci from 127.0.0.1: done"),
                    ("board", "stop web", 77, "'board' has read-only access"),
                    ("board", "logs web", 77, "only the state"),
                    ("board", "kv get a", 77, "only the state"),
                    ("eve", "ps", 77, "'eve' has no access"),
                    ("other/anna", "stop web", 77, "cert.pem is not signed by"),
                    ("other/ci", "ps", 77, "not signed by ca.pem"),
                    ("api", "ps", 77, "not a client certificate"),
                    ("nobody", "ps", 78, "nobody/ca.pem"),
                ]
                let address = "https://127.0.0.1:\(port)"
                for (client, command, status, expectedText) in cases {
                    if expectedText == "secret" {
                        try cluster.retryUntilSuccess("holdfast logs web | grep secret")
                    }
                    let run = try cluster.shell(
                        "HOLDFAST_CERTIFICATES=\(client) HOLDFAST_ADDRESS=\(address) holdfast \(command)"
                    )
                    #expect(
                        run.status == status && run.output.contains(expectedText),
                        "\(client), \(command): \(run)")
                }
                try cluster.expectCommand(
                    "set -o pipefail; seq 1000000 | HOLDFAST_CERTIFICATES=ci HOLDFAST_ADDRESS=\(address) "
                        + "holdfast run cat --attach --directory / -- cat | cmp - <(seq 1000000)")
                func response(_ options: String, _ header: String = "X: y") throws -> String {
                    try cluster.shell(
                        "printf 'GET /v1/status HTTP/1.0\\r\\n\(header)\\r\\n\\r\\n' | "
                            + "openssl s_client -quiet -connect 127.0.0.1:\(port) \(options)"
                    ).output
                }
                let anna = "-cert anna/cert.pem -key anna/key.pem"
                #expect(try response(anna).contains("200 OK"))
                #expect(
                    try response(anna, "Origin: https://evil.example").contains("403 Forbidden"))
                #expect(
                    try !response("").contains("HTTP/")
                        && !response("\(anna) -tls1_2").contains("HTTP/"))
                #expect(try cluster.whereis("web", at: host).state == .running)

                unlink(cluster.scratch.path + "/api/key.pem")
                host.killAgent()
                try host.startAgent()
                try cluster.waitUntilServing()
                #expect(try host.api.send(.status).warnings.contains { $0.contains("api/key.pem") })
            }
        }
    }
}
