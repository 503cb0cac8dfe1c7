import Glibc
import HoldfastAPI
import TestSupport
import Testing

@testable import ClusterHarness

extension EndToEndTests {
    @Suite("Job ports (C10)", .timeLimit(.minutes(6)))
    struct PortTests {
        private static let peer = TestPrograms.peer
        /// A random port for the job under test.
        ///
        /// It is below the ranges that are assigned to test hosts and to runs.
        private let port = Int.random(in: 10_000..<11_990)

        @Test(
            "Every host proxies a port, with on-demand start, half-close, backpressure and PROXY"
        )
        func everyHostProxies() throws {
            try Cluster.runFormed(.init(size: 4, hasPorts: true)) { cluster in
                let (peer, port) = (Self.peer, self.port)
                try cluster.apply(
                    """
                      echo: {shell: 'sleep 1; exec \(peer) serve', port: \(port), start: on-demand, hosts: {require: {host: h1}}}
                      proxied: {command: [\(peer), serve], port: {listen: \(port + 1), proxy: true}, hosts: {require: {host: h4}}}
                      local: {command: [\(peer), serve, a.sock], socket: a.sock, directory: \(cluster.scratch.path)}
                    """)
                for host in cluster.hosts.reversed() {
                    for key in ["echo", "local"] {
                        try cluster.expectCommand(
                            "echo hello | holdfast connect \(key)", at: host,
                            prints: "\nhello\nbye\n"
                        )
                    }
                    try cluster.expectCommand(
                        "echo hi | \(peer) ask \(host.name.dropFirst()) \(port)",
                        prints: "\nhi\nbye\n")
                }
                for host in 1...2 { try cluster.expectCommand("\(peer) stall \(host) \(port)") }
                try cluster.expectCommand(
                    "head -c 9000000 /dev/urandom > a; holdfast connect echo < a | tail -n +2 | head -c -4 | cmp - a",
                    at: cluster.hosts[2])
                try cluster.expectCommand(
                    "\(peer) ask 2 \(port + 1) | od -An -tx1 | tr -d ' \n'",
                    prints: "0d0a0d0a000d0a515549540a2111000c7f0000017f000002")
            }
        }

        @Test("Every host proxies each port of a job, with readiness, on-demand start and idling")
        func extraPorts() throws {
            try Cluster.runFormed(.init(size: 4, hasPorts: true)) { cluster in
                let (peer, port) = (Self.peer, self.port)
                let metrics = "PORT=$PORT_METRICS HOLDFAST_TOKEN=metrics \(peer) serve"
                try cluster.apply(
                    """
                      web: {shell: '\(metrics) & exec \(peer) serve', port: {listen: \(port), idle_timeout: 8s}, extra_ports: {metrics: \(port + 1)}, start: on-demand, hosts: {require: {host: h1}}}
                      half: {command: [\(peer), serve], port: {listen: \(port + 2), timeout: 5s}, extra_ports: {admin: {listen: \(port + 3), target: \(port + 4)}}}
                      once: {shell: 'PORT=$PORT_ONCE \(peer) once & exec \(peer) serve', port: {listen: \(port + 5), timeout: 5m}, extra_ports: {once: \(port + 6)}, hosts: {require: {host: h2}}}
                    """)
                // The first connection goes to the extra port, and starts the job.
                for host in (1...4).reversed() {
                    try cluster.retryUntilSuccess("\(peer) ask \(host) \(port + 1) | grep metrics")
                    try cluster.expectCommand("\(peer) ask \(host) \(port) | grep '^[0-9]'")
                }
                try cluster.expectCommand(
                    "holdfast ps", prints: "port \(port), metrics \(port + 1)")
                try cluster.expectCommand(
                    "echo '{version: 1, jobs: {b: {shell: id, port: \(port + 1)}}}' | holdfast apply -",
                    status: 65, prints: "'web' already uses \(port + 1)")

                // An open connection to the extra port alone keeps the job running.
                try cluster.expectCommand(
                    "exec 3<>/dev/tcp/127.0.0.3/\(port + 1); read -u 3; sleep 11; echo open >&3; head -1 <&3",
                    prints: "open")
                try cluster.retryUntilSuccess(
                    "holdfast ps | grep '^web ' | grep -v ' running ' | grep -v ' stopping '")
                try cluster.retryUntilSuccess(
                    "holdfast show half | grep 'does not listen on 127.0.0.1:\(port + 4) (.PORT_ADMIN)'"
                )

                // The next agent finds the ports that were assigned to the run.
                let run = try cluster.waitUntilRunning("once")
                try cluster.hosts[1].restartAgent()
                try cluster.retryUntilSuccess("\(peer) ask 2 \(port + 5) | grep bye")
                try cluster.expectCommand("\(peer) ask 2 \(port + 6) | wc -c", prints: "200000")
                // That port is now closed. A client that waits for it delays no other port.
                try cluster.expectCommand(
                    "exec 3</dev/tcp/127.0.0.2/\(port + 6); sleep 0.5; timeout 20 \(peer) ask 2 \(port + 5)",
                    prints: "\(run.token ?? 0)\nbye")
            }
        }

        @Test(
            "A port of 127.0.0.1 also answers at ::1, and a host without IPv6 reports no error",
            .enabled(if: Privileges.canCreateNetworkNamespaces, Privileges.networkRequirement))
        func bothLoopbackAddresses() throws {
            try Cluster.runFormed(.init(isNetworked: true)) { cluster in
                let (peer, hosts) = (Self.peer, cluster.hosts)
                func ask(_ address: String, _ port: Int) -> String {
                    "exec 3</dev/tcp/\(address)/\(port) && head -1 <&3 | grep '^[0-9]'"
                }
                try cluster.expectCommand(
                    "echo 1 > /proc/sys/net/ipv6/conf/lo/disable_ipv6", at: hosts[1])
                // On h3, another program has one port at 127.0.0.1, and the other at ::1.
                let script =
                    "import socket as s, time; a = s.create_server(('127.0.0.1', 8080)); "
                    + "b = s.create_server(('::1', 9090), family=s.AF_INET6); time.sleep(300)"
                let other = try ChildProcess(
                    hosts[2].commandPrefix(for: nil) + ["/usr/bin/python3", "-c", script],
                    output: "/dev/null")
                defer { other.kill() }
                try cluster.retryUntilSuccess("exec 3</dev/tcp/::1/9090", at: hosts[2])
                try cluster.apply(
                    "  web: {shell: 'PORT=$PORT_B \(peer) serve & exec \(peer) serve', port: 8080, extra_ports: {b: 9090}}"
                )
                for port in [8080, 9090] {
                    try cluster.retryUntilSuccess(ask("::1", port), at: hosts[0])
                    try cluster.retryUntilSuccess(ask("127.0.0.1", port), at: hosts[0])
                    try cluster.retryUntilSuccess(ask("127.0.0.1", port), at: hosts[1])
                }
                try cluster.retryUntilSuccess(ask("127.0.0.1", 9090), at: hosts[2])
                try cluster.retryUntilSuccess(
                    "holdfast status | grep 'h3 cannot listen on 8080' | grep -F 'nor on [::1]:9090'"
                )
                // The clients of the other program's `localhost:8080` are not diverted.
                try cluster.expectCommand(
                    ask("::1", 8080), at: hosts[2], status: 1, prints: "refused")
                other.kill()
                for port in [8080, 9090] {
                    try cluster.retryUntilSuccess(ask("::1", port), at: hosts[2])
                }
                try cluster.retryUntilSuccess(
                    "holdfast status > status; grep -q h2 status && ! grep 'cannot listen' status",
                    at: hosts[1])
                try cluster.expectCommand("holdfast delete web")
                try cluster.retryUntilSuccess("! (exec 3</dev/tcp/::1/9090)", at: hosts[0])
            }
        }

        @Test("A missing port, a port in use and a job that does not listen are reported")
        func portErrors() throws {
            try Cluster.runFormed(.init(hasPorts: true)) { cluster in
                let (peer, port) = (Self.peer, self.port)
                let other = try ChildProcess(
                    [peer, "serve"], output: "/dev/null",
                    environment: ["PORT=\(port)", "HOLDFAST_TOKEN=other"])
                defer { other.kill() }
                try cluster.retryUntilSuccess("\(peer) ask 1 \(port)")
                try cluster.apply(
                    """
                      echo: {command: [\(peer), serve], port: \(port)}
                      deaf: {command: [sleep, '1000'], port: {listen: \(port + 1), timeout: 1s}}
                      plain: {command: [sleep, '1000']}
                    """)
                _ = try cluster.waitUntilRunning("plain")
                try cluster.expectCommand(
                    "holdfast connect plain", status: 65, prints: "the job has no 'port'")
                try cluster.expectCommand(
                    "holdfast connect deaf", status: 3, prints: "last run: failed on h", "not ready"
                )
                try cluster.expectCommand(
                    "echo '{version: 1, jobs: {new: {shell: id}, b: {shell: id, port: \(port)}}}' | holdfast apply -",
                    status: 65, prints: "'echo' already uses \(port)")
                try cluster.expectCommand("holdfast connect new", status: 4)
                try cluster.retryUntilSuccess(
                    "holdfast status | grep \"h1 cannot listen on .* for job 'echo'\"",
                    at: cluster.hosts[1])
                try cluster.expectCommand(
                    "holdfast get echo | holdfast apply -", prints: "warning: h1 cannot listen on")
                try cluster.expectCommand("holdfast connect echo", prints: "bye")
                other.kill()
                try cluster.retryUntilSuccess("\(peer) ask 1 \(port) | grep '^[0-9]'")
            }
        }

        @Test(
            "During a failover, none of 10,000 connections is refused or reaches the old holder"
        )
        func failover() throws {
            try Cluster.runFormed(.init(leaseSeconds: 6, hasPorts: true)) { cluster in
                try cluster.apply(
                    "  echo: {command: [\(Self.peer), serve], port: {listen: \(self.port), timeout: 3m}, hosts: {prefer: {host: h3}}}"
                )
                let old = try cluster.waitUntilRunning("echo", preferring: "h3")
                for host in cluster.hosts {
                    try cluster.expectCommand("holdfast connect echo", at: host)
                }
                // Suspending the agent leaves its job and its sockets open, as a network partition
                // does.
                cluster.hosts[2].agent?.signal(SIGSTOP)
                let start = MonotonicClock.now()
                let tokens = try cluster.expectCommand(
                    "\(Self.peer) crowd 10000 \(self.port) 1 2 2>fewer")
                let fewer = TestFile.read(cluster.scratch.path + "/fewer")
                TimingReport.record(
                    "10,000 connections through a failover \(fewer)", MonotonicClock.now() - start)
                #expect(
                    try tokens
                        == "\(cluster.waitUntilRunning("echo", above: old.token ?? 0).token ?? 0)\n"
                )
            }
        }

        @Test("The proxy does not forward data that a former holder sends after losing its lease")
        func formerHolderIsFenced() throws {
            try Cluster.runFormed(.init(hasPorts: true)) { cluster in
                let script =
                    "import os, socket, time\nc = socket.create_server(('127.0.0.1', int(os.environ['PORT']))).accept()[0]\nc.send(b'early')\n"
                    + "while not os.path.exists('go'): time.sleep(0.01)\nc.send(b'late')\ntime.sleep(1000)\n"
                try TestFile.write(script, to: cluster.scratch.path + "/talk")
                try cluster.apply(
                    "  talk: {command: [python3, talk], directory: \(cluster.scratch.path), port: \(self.port), hosts: {prefer: {host: h3}}}"
                )
                let (old, host) = (
                    try cluster.waitUntilRunning("talk", preferring: "h3"), cluster.hosts[2]
                )
                try cluster.expectCommand(
                    "(holdfast connect talk > heard; echo $? > status) &", at: host)
                try cluster.retryUntilSuccess("grep early heard")
                host.agent?.signal(SIGSTOP)
                try cluster.expectCommand("sleep 0.3; touch go")
                _ = try cluster.waitUntilRunning("talk", above: old.token ?? 0, within: 60)
                host.agent?.signal(SIGCONT)
                try cluster.retryUntilSuccess("test -s status")
                #expect(try cluster.expectCommand("cat heard status") == "early74\n")
            }
        }

        @Test("A complete response reaches a slow reader even after the next run has started")
        func slowReaderGetsWholeResponse() throws {
            try Cluster.runFormed(.init(hasPorts: true)) { cluster in
                try cluster.apply(
                    "  once: {command: [\(Self.peer), once], port: \(self.port), restart: {policy: always, delay: 1ms}, hosts: {require: {host: h2}}}"
                )
                let run = try cluster.waitUntilRunning("once")
                try cluster.expectCommand(
                    "exec 3</dev/tcp/127.0.0.1/\(self.port); until [ \"$(holdfast history once | grep -c 'exited 0')\" != 0 -o $SECONDS -gt 60 ]; do sleep 0.1; done; sleep 2; wc -c <&3",
                    prints: "200000\n")
                _ = try cluster.waitUntilRunning("once", above: run.token ?? 0)
            }
        }

        @Test("An agent crash resets the connection, so it cannot look like a complete response")
        func agentCrashResetsConnection() throws {
            try Cluster.runFormed(.init(size: 1, hasPorts: true)) { cluster in
                try cluster.apply("  echo: {command: [\(Self.peer), serve], port: \(self.port)}")
                try cluster.retryUntilSuccess("\(Self.peer) ask 1 \(self.port)")
                try cluster.expectCommand(
                    "exec 3</dev/tcp/127.0.0.1/\(self.port); read -u 3; kill -9 \(#require(cluster.hosts[0].agent).processID); cat <&3",
                    status: 1, prints: "reset")
            }
        }

        @Test("Two on-demand counters never issue a number twice while their hosts are killed")
        func countersSurviveCrashes() throws {
            try Cluster.runFormed(.init(jobsAreOperators: true, hasPorts: true)) { cluster in
                let directory = cluster.scratch.path
                let line =
                    "PATH=$(dirname \(TestPrograms.command)):$PATH HOLDFAST_SOCKET=\(directory)/$HOLDFAST_HOST/holdfast.sock exec \(TestPrograms.examples)/counter/counter"
                let keys = ["apple", "banana"]
                for (index, key) in keys.enumerated() {
                    try cluster.apply(
                        "  \(key): {shell: '\(line)', port: \(self.port + index), start: on-demand}"
                    )
                    for host in cluster.hosts {
                        try cluster.expectCommand(
                            """
                            while [ $SECONDS -lt 300 -a -d h1 -a ! -e stop ]; do
                                answer=$(echo 1 | holdfast connect \(key) 2>/dev/null)
                                case $? in 0 | 74) echo "${answer:-unknown}" >> \(key) ;; esac
                                sleep 0.1
                            done && echo >> ended &
                            """, at: host)
                    }
                }
                func responses(_ key: String) -> [Int?] {
                    TestFile.read("\(directory)/\(key)").split(separator: "\n").map { Int($0) }
                }
                for key in keys + keys {
                    try cluster.retryUntilSuccess(
                        "[ $(grep -c '[0-9]' \(key)) -gt \(responses(key).count + 8) ]")
                    try cluster.crash(cluster[cluster.waitUntilRunning(key).host ?? ""])
                }
                try cluster.retryUntilSuccess("touch stop; [ $(wc -l < ended) = 6 ]")
                for key in keys {
                    let issued = responses(key).compactMap(\.self)
                    let sum = try #require(
                        Int(
                            cluster.expectCommand("echo 0 | holdfast connect \(key) 2>/dev/null")
                                .dropLast())
                    )
                    #expect(Set(issued).count == issued.count && issued.allSatisfy { $0 <= sum })
                    #expect((issued.count...responses(key).count).contains(sum))
                }
            }
        }
    }
}
