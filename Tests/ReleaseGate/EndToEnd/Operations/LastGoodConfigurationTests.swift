import Glibc
import HoldfastAPI
import HoldfastCommand
import TestSupport
import Testing

@testable import ClusterHarness

extension EndToEndTests {
    @Suite("Validation of the host configuration, and its last good copy", .timeLimit(.minutes(5)))
    struct LastGoodConfigurationTests {
        private static func problem(of host: TestHost) throws -> String? {
            try host.api.send(.status).problems.first { $0.kind == .configInvalid }?.text
        }

        /// Restarts the agent, and waits until it has saved its configuration or rejected it.
        private static func restart(_ host: TestHost) throws {
            let offset = TestFile.size(host.agentLog)
            // An agent that is killed would be reported as a crash.
            host.agent?.signal(SIGTERM)
            try #require(host.agent?.waitForExit(20) == .exited(0))
            try host.restartAgent()
            try MonotonicClock.wait(20, until: "the agent to serve") {
                TestFile.read(host.agentLog, from: offset).contains("serving")
            }
        }

        @Test("Each harmful change fails the check, and a restart with it keeps the job running")
        func harmfulChanges() throws {
            try Cluster.runFormed(.init(size: 2, leaseSeconds: 20)) { cluster in
                let (host, file) = (cluster.hosts[0], cluster.hosts[0].configurationPath)
                try cluster.apply(
                    "  web: {command: [sleep, '1000'], hosts: {require: {host: h1}}}\n")
                let run = try cluster.waitUntilRunning("web")
                let good = TestFile.read(file)
                try cluster.expectCommand("holdfast check \(file)", prints: "no errors")
                let changes: [(field: String, value: String?, message: String)] = [
                    ("lables", "{zone: a}", "did you mean 'labels'"),
                    ("http", "[7480", file + ":"),
                    ("name", "h9", "name"),
                    ("data", "elsewhere", "this host's data is in"),
                    ("logs", "/proc/logs", "/proc/logs"),
                    ("socket", "/proc/api.sock", "/proc"),
                    ("guard_socket", "other.sock", "the guard listens on"),
                    ("user", "no-such-user", "'no-such-user' does not exist"),
                    ("listen", "203.0.113.1:7411", "203.0.113.1"),
                    ("listen", cluster.hosts[1].address, "in use"),
                    ("listen", nil, "could no longer reach"),
                ]
                for (field, value, message) in changes {
                    try host.configure(field, value)
                    try cluster.expectCommand("holdfast check \(file)", status: 1, prints: message)
                    try Self.restart(host)
                    let text = try Self.problem(of: host)
                    #expect(text?.contains(field == "name" ? "h9" : message) == true, "\(field)")
                    try cluster.waitUntilServing()
                    try TestFile.write(good, to: file)
                }
                #expect(!TestFile.exists(host.directory + "/elsewhere"))
                #expect(try !host.api.send(.status).warnings.contains { $0.contains("exited") })
                try Self.restart(host)
                #expect(try Self.problem(of: host) == nil)
                #expect(try cluster.waitUntilRunning("web").pid == run.pid)
            }
        }

        @Test("Without its file, a host boots with the latest good settings and reports that")
        func missingFile() throws {
            try Cluster.runFormed(.init(size: 1, leaseSeconds: 10)) { cluster in
                let host = cluster.hosts[0]
                let http = "127.0.0.1:\(try FreePorts.find(1)[0])"
                try host.configure("http", http)
                try Self.restart(host)
                try cluster.apply("  web: {command: [sleep, '1000']}\n")
                let run = try cluster.waitUntilRunning("web")
                try host.configure("lables", "{}")
                try cluster.expectCommand("holdfast doctor", status: 1, prints: "'lables'")

                _ = try host.stop()
                unlink(host.configurationPath)
                try host.start()
                try cluster.waitUntilServing()
                #expect(try cluster.waitUntilRunning("web").pid != run.pid)
                try cluster.expectCommand("holdfast status", status: 1, prints: "config-invalid")
                try cluster.expectCommand(
                    "curl -s http://\(http)/metrics",
                    prints: "holdfast_problem{kind=\"config-invalid\"} 1")
                #expect(TestFile.read(host.agentLog).contains("starting with the last good one"))
            }
        }

        @Test("A new 'guard_socket' is saved only after a guard has connected to it")
        func guardSocketWithoutGuard() throws {
            try Cluster.runFormed(.init(size: 1, leaseSeconds: 10)) { cluster in
                let host = cluster.hosts[0]
                let (file, copy) = (host.configurationPath, host.configurationPath + ".last-good")
                let good = TestFile.read(file)
                _ = try host.stop()
                try #require(symlink("guard", host.directory + "/other") == 0)
                try host.configure("guard_socket", "other/guard.sock")
                let offset = TestFile.size(host.agentLog)
                try host.startAgent()
                try MonotonicClock.wait(20, until: "the agent to serve") {
                    TestFile.read(host.agentLog, from: offset).contains("serving")
                }
                #expect(TestFile.read(copy).hasSuffix(good))
                try host.startGuard()
                try MonotonicClock.wait(20, until: "the copy to be replaced") {
                    TestFile.read(copy).contains("other/guard.sock")
                }
            }
        }

        @Test("The open HTTP address does not quote the file")
        func errorIsNotPublic() throws {
            try Cluster.runFormed(.init(size: 1, leaseSeconds: 10)) { cluster in
                let host = cluster.hosts[0]
                let http = "127.0.0.1:\(try FreePorts.find(1)[0])"
                try host.configure("http", http)
                try Self.restart(host)
                try host.configure("s3cret", "{}")
                try Self.restart(host)
                #expect(try Self.problem(of: host)?.contains("s3cret") == true)
                let pages =
                    "curl -sL http://\(http)/ http://\(http)/ui/events http://\(http)/readyz"
                try cluster.expectCommand(pages, prints: "last good configuration")
                try cluster.expectCommand("\(pages) | grep s3cret", status: 1)
            }
        }

        @Test("A setting that cannot stop the agent fails the check, but the new file is used")
        func harmlessErrors() throws {
            try Cluster.runFormed(.init(size: 1, leaseSeconds: 10)) { cluster in
                let host = cluster.hosts[0]
                try host.configure("access", "{others: nothing, group: no-such-group}")
                try host.configure(
                    "api",
                    "{listen: '127.0.0.1:\(try FreePorts.find(1)[0])', certificate: a.pem, "
                        + "key: a.pem, client_ca: a.pem, roles: {}}")
                try cluster.expectCommand(
                    "holdfastd --check --config \(host.configurationPath)", status: 78,
                    prints: "group 'no-such-group' does not exist", "cannot use 'api.key'")
                try Self.restart(host)
                #expect(try Self.problem(of: host) == nil)
            }
        }

        @Test("A running host may change its name and its data directory once it has left")
        func afterLeaving() throws {
            try Cluster.runFormed(.init(size: 1, leaseSeconds: 10)) { cluster in
                let host = cluster.hosts[0]
                let check = "holdfast check \(host.configurationPath)"
                try host.configure("name", "h9")
                try cluster.expectCommand(check, status: 1, prints: "cannot be renamed")
                try host.configure("name", "h1")
                let offset = TestFile.size(host.agentLog)
                let name = try host.api.send(.status).cluster
                try cluster.expectCommand("holdfast leave --destroy \(name)")
                try MonotonicClock.wait(20, until: "the agent to serve again") {
                    TestFile.read(host.agentLog, from: offset).contains("serving")
                }
                let pid = try #require(host.agent).processID
                #expect(TestFile.read("/proc/\(pid)/comm") == "holdfastd\n")
                try host.configure("name", "h9")
                try host.configure("data", "elsewhere")
                try cluster.expectCommand(check, prints: "no errors")
                try Self.restart(host)
                #expect(try Self.problem(of: host) == nil)
                #expect(try host.api.send(.status).host == "h9")
            }
        }

        @Test("The copy does not start an empty host where the data used to be")
        func movedData() throws {
            try Cluster.runFormed(.init(size: 1, leaseSeconds: 10)) { cluster in
                let host = cluster.hosts[0]
                _ = try host.stop()
                try #require(rename(host.dataPath, host.directory + "/moved") == 0)
                try host.configure("data", "moved")
                try host.configure("lables", "{}")
                try host.startAgent()
                #expect(host.agent?.waitForExit(20) == .exited(78))
                #expect(!TestFile.exists(host.dataPath))
            }
        }
    }
}
