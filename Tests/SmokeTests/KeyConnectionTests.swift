import Testing

@testable import ClusterHarness

/// Tests of the connections to keys, from a host other than theirs and from their own.
@Suite("Connections to keys", .serialized, .timeLimit(.minutes(5)))
struct KeyConnectionTests {
    /// A lease that leaves seconds for every step, even for unoptimized programs under load.
    private static let options = Cluster.Options(size: 2, leaseSeconds: 10)
    private static let onSecondHost = "max_instances: 20, hosts: {require: {host: h2}}"

    @Test("C43: Only the job's own close is an end of file, and a finished answer arrives whole")
    func endings() throws {
        try Cluster.runFormed(Self.options) { cluster in
            let program = TestPrograms.python + "/endings.py"
            let common = "\(Self.onSecondHost), restart: {delay: 100ms, max_delay: 100ms}"
            try cluster.apply(
                """
                  tcp@: {command: [\(program), serve], port: {}, \(common)}
                  unix@: {command: [\(program), serve], socket: {}, \(common)}
                  all@: {command: [\(program), serve], socket: {}, stop: {processes: all, grace: 500ms}, \(common)}
                  killed@: {command: [\(program), serve], socket: {}, stop: {grace: 200ms}, \(common)}
                  wrapped@: {shell: '\(program) serve; exit $?', port: {}, \(common)}
                """)
            try cluster.expectCommand("\(program) check tcp@1")
            try cluster.expectCommand("\(program) check unix@1", at: cluster.hosts[1])
            try cluster.expectCommand("\(program) check wrapped@1")
            try cluster.expectCommand("\(program) stop all@1 && \(program) stop killed@1")
            try cluster.expectCommand(
                "echo kill 5 | holdfast connect tcp@2", status: 74, prints: "xxxxx")
            try cluster.expectCommand("echo exit0 5 | holdfast connect unix@2", prints: "xxxxx")
            for host in cluster.hosts {
                let client = try cluster.startShell(
                    "\(program) hang unix@3 \(host.name).open", output: "hang.log")
                defer { client.kill() }
                try cluster.retryUntilSuccess("test -e \(host.name).open")
                try host.restartAgent()
                #expect(
                    client.waitForExit(60) == .exited(0),
                    "\(TestFile.read(cluster.scratch.path + "/hang.log"))")
            }
        }
    }

    @Test("C44: Each request of a web server reaches its own key, or gets a fitting status")
    func webServer() throws {
        try Cluster.runFormed(Self.options) { cluster in
            let program = TestPrograms.python + "/web.py"
            try cluster.apply(
                "  web@: {command: [\(program), serve], socket: {}, \(Self.onSecondHost)}")
            try cluster.expectCommand("holdfast stop web@off")
            try cluster.expectCommand(
                "\(program) check \(cluster.hosts[0].socket.dropLast(5)).d/.http")
        }
    }
}
