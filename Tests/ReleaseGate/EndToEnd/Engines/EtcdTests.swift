import Glibc
import HoldfastAPI
import HoldfastCommand
import Testing

@testable import ClusterHarness

extension EndToEndTests {
    /// Clusters whose state is in a real etcd.
    @Suite("Etcd", .timeLimit(.minutes(10)))
    struct EtcdTests {
        private static func options(_ size: Int, _ etcd: EtcdServers.Options = .init())
            -> Cluster.Options
        {
            Cluster.Options(size: size, etcd: etcd)
        }

        private static func reconfigure(_ host: TestHost, engine: String?) throws {
            try host.configure("engine", engine)
            try host.restartAgent()
        }

        @Test("Two hosts fail over in both directions, with TLS, a client certificate and a login")
        func twoHosts() throws {
            try Cluster.runFormed(Self.options(2, .init(size: 3, isSecured: true))) { cluster in
                var (command, log) = cluster.recorder("web")
                try cluster.apply("  web: {command: \(command), hosts: {prefer: {host: h1}}}")
                var run = try cluster.waitUntilRunning("web", preferring: "h1")
                var output = try cluster.expectCommand(
                    "holdfast status; holdfast hosts; holdfast invite; holdfast doctor; holdfast voters",
                    prints: "etcd responds; voter: h1; standby: h2", "must fail does fail",
                    "1 standby")
                #expect(!output.contains("no host failure"))
                try cluster.expectCommand(
                    "holdfast status --verbose | grep -E '1 of 1|replica'", status: 1)
                // A new role invalidates all tokens, and the first endpoint is the one in use.
                try cluster.etcd?.control("role add other")
                cluster.etcd?.members[0].process?.kill()
                for (victim, other) in [cluster.hosts, cluster.hosts.reversed()].map({
                    ($0[0], $0[1])
                }) {
                    try cluster.retryUntilSuccess(
                        "holdfast kv put last \(victim.name) --replace", at: victim)
                    victim.kill()
                    run = try cluster.waitUntilRunning("web", above: run.token ?? 0, at: other)
                    #expect(run.host == other.name)
                    try log.wait(for: run.token)
                    output += try cluster.expectCommand(
                        "holdfast status; holdfast kv get last", at: other,
                        prints: "there is no standby", "\n\(victim.name)")
                    try victim.start()
                    try cluster.waitUntilServing()
                }
                #expect(log.violations.isEmpty)
                output += cluster.hosts.map { TestFile.read($0.agentLog) }.joined()
                #expect(!output.contains(EtcdServers.password))
            }
        }

        @Test("Each problem fails init with its own message, and leaves no key (V8, V10)")
        func failedInit() throws {
            try Cluster.run(Self.options(2, .init(isSecured: true))) { cluster in
                let (etcd, host) = (try #require(cluster.etcd), cluster.hosts[1])
                try host.start()
                let (good, url) = (etcd.configuration(), etcd.members[0].clientURL)
                try TestFile.write("wrong-secret\n", to: cluster.scratch.path + "/wrong")
                let cases = [
                    (good.replacing("etcd-password", with: "wrong"), "rejected the user name or"),
                    (good.replacing("etcd-password", with: "none"), "cannot read"),
                    (good.replacing(/, user: .*password/, with: ""), "requires a login"),
                    (good.replacing(/, certificate: .*client.key/, with: ""), "client certificate"),
                    (good.replacing(/, ca: [^,]*/, with: ""), "is not trusted"),
                    (good.replacing("127.0.0.1", with: "localhost"), "for another name"),
                    (good.replacing(url, with: "https://127.0.0.1:1"), "cannot reach etcd"),
                    (good.replacing("client.key", with: "server.key"), "does not match"),
                    (etcd.configuration("prefix: /other"), "readwrite /other/ --prefix"),
                ]
                for (engine, message) in cases {
                    try Self.reconfigure(host, engine: engine)
                    let output =
                        try cluster.expectCommand(
                            "holdfast init test", at: host, status: 78, prints: message)
                        + cluster.expectCommand(
                            "holdfast doctor", at: host, status: 1, prints: message)
                    #expect(!output.contains("wrong-secret"))
                }
                #expect(try etcd.keys == [])
                try cluster.hosts[0].start()
                try cluster.retryUntilSuccess("holdfast init test && holdfast kv put mine 1")
                let keys = try etcd.keys
                try Self.reconfigure(host, engine: etcd.configuration("prefix: /holdfast/test"))
                try cluster.expectCommand(
                    "holdfast init other", at: host, status: 78,
                    prints: "another cluster under /holdfast/test/")
                #expect(try etcd.keys == keys)
                try Self.reconfigure(host, engine: etcd.configuration("prefix: /holdfast/test2"))
                try cluster.expectCommand("holdfast init test && ! holdfast kv get mine", at: host)
                try cluster.expectCommand("holdfast leave --destroy test", at: host)
                #expect(try etcd.keys == keys)
            }
        }

        @Test(
            "Init rejects an etcd whose options keep it from storing the cluster (V8)",
            arguments: [
                ("--enable-grpc-gateway=false", "JSON gateway"),
                ("--max-txn-ops=64", "limits the size"),
                ("--quota-backend-bytes=3000000", "space quota"),
            ])
        func unsuitableServer(flag: String, message: String) throws {
            try Cluster.run(Self.options(1, .init(flags: [flag]))) { cluster in
                if flag.contains("quota") { try cluster.etcd?.exhaustQuota() }
                try cluster.hosts[0].start()
                try cluster.hosts[0].waitUntilResponding()
                try cluster.expectCommand("holdfast init test", status: 78, prints: message)
                #expect(try cluster.etcd?.keys == [])
            }
        }

        @Test("Init names a server certificate that the gateway cannot present as a client")
        func certificateOnlyForServers() throws {
            try Cluster.run(Self.options(1, .init(isSecured: true))) { cluster in
                let etcd = try #require(cluster.etcd)
                try cluster.expectCommand(
                    """
                    cd \(cluster.scratch.path)
                    openssl req -x509 -key etcd-server.key -subj /O=etcd -CA etcd-ca.pem -CAkey etcd-ca.key \\
                        -addext basicConstraints=CA:FALSE -addext subjectAltName=IP:127.0.0.1 \\
                        -addext extendedKeyUsage=serverAuth -out etcd-server.pem
                    """)
                etcd.kill()
                try etcd.start()
                try cluster.hosts[0].start()
                try cluster.hosts[0].waitUntilResponding()
                try cluster.expectCommand("holdfast init test", status: 78, prints: "clientAuth")
            }
        }

        @Test("Writes are refused before etcd is full, and work again after a compaction")
        func userCannotFill() throws {
            let options = Self.options(2, .init(flags: ["--quota-backend-bytes=16000000"]))
            try Cluster.runFormed(options) { cluster in
                try cluster.apply("  web: {command: [sleep, '1000']}")
                try cluster.expectCommand(
                    """
                    for n in $(seq 500); do
                        holdfast kv put k "$(printf %60000s $n)" --replace >/dev/null || exit
                    done
                    """, at: cluster.hosts[1], status: 75, prints: "80 % of its space quota")
                try cluster.expectCommand("holdfast restart web && holdfast kv delete k")
                let written = try #require(try cluster.etcd?.control("put other value -w fields"))
                let revision = try #require(written.firstMatch(of: /"Revision" : (\d+)/)).1
                try cluster.etcd?.control("compact --physical \(revision)")
                try cluster.retryUntilSuccess("holdfast kv put k value", at: cluster.hosts[1])
            }
        }

        @Test("Jobs run through an outage unless a standby is down, and the operator is told (V12)")
        func outage() throws {
            try Cluster.runFormed(Self.options(3)) { cluster in
                let (etcd, worker) = (try #require(cluster.etcd), cluster.hosts[2])
                let alerts = cluster.scratch.path + "/alerts"
                try Self.reconfigure(worker, engine: nil)
                try cluster.waitUntilServing()
                try cluster.apply(
                    """
                      web: {command: [sleep, '1000'], hosts: {require: {host: h3}}}
                      tick: {command: ['true'], schedule: {every: 1s}}
                    cluster_alerts: {on_failure: [sh, -c, 'cat >> \(alerts)']}
                    """)
                let before = try cluster.waitUntilRunning("web")
                try cluster.expectCommand("holdfast status", at: worker, prints: "standby: h2\n")
                try cluster.expectCommand("holdfast voters 3", status: 78, prints: "has one voter")
                etcd.kill()
                // A tick is missed after 30 seconds.
                MonotonicClock.sleep(35)
                var output = try cluster.expectCommand(
                    "holdfast status", at: worker, status: 69, prints: "1 job still running here")
                output += try cluster.expectCommand(
                    "holdfast kv put a b", at: worker, status: 69, prints: "cannot commit to etcd")
                for host in cluster.hosts.prefix(2) {
                    output += try cluster.expectCommand(
                        "holdfast status", at: host, status: 69, prints: "cannot reach etcd at")
                    output += try cluster.expectCommand(
                        "holdfast kv put a b", at: host, status: 69, prints: "cannot reach etcd at")
                }
                // A busy machine adds a warning that says when jobs would be frozen.
                #expect(!output.replacing("are frozen after", with: "").contains("frozen"))
                cluster.hosts[1].kill()
                try cluster.retryUntilSuccess("holdfast status | grep '1 job frozen'", at: worker)
                output += try cluster.expectCommand(
                    "holdfast status | tr -s ' \\n' ' '", at: worker, prints: "the standby h2")
                for advice in ["recover", "voters back", "there is no standby"] {
                    #expect(!output.contains(advice))
                }
                try cluster.expectCommand("holdfast recover --name test", status: 78)
                try etcd.start()
                try cluster.retryUntilSuccess(
                    "holdfast status | grep 'an outage of etcd would freeze'", at: worker)
                try cluster.retryUntilSuccess("grep 'etcd was unavailable.*tick (' \(alerts)")
                try cluster.hosts[1].start()
                try cluster.waitUntilServing()
                #expect(try cluster.waitUntilRunning("web").pid == before.pid)
                try cluster.retryUntilSuccess("holdfast status")
            }
        }

        @Test("During an outage, every host proxies the ports of all others (C10, V12)")
        func portsDuringOutage() throws {
            try Cluster.runFormed(.init(size: 3, hasPorts: true, etcd: .init())) { cluster in
                let (peer, port) = (TestPrograms.peer, Int.random(in: 10_000..<11_990))
                try cluster.apply(
                    "  web: {command: [\(peer), serve], port: \(port), hosts: {require: {host: h2}}}"
                )
                try cluster.retryUntilSuccess("holdfast restart web && \(peer) ask 1 \(port)")
                try cluster.retryUntilSuccess("ss -ltn | grep 127.0.0.3:\(port)")
                cluster.etcd?.kill()
                for pause in [0, cluster.leaseSeconds * 2] {
                    MonotonicClock.sleep(pause)
                    for host in (1...3).reversed() {
                        try cluster.expectCommand(
                            "echo hi | \(peer) ask \(host) \(port)", prints: "\nhi\n")
                    }
                }
            }
        }

        @Test("A restore from the store is refused while the old voter runs without it (V12)")
        func restoreDuringOutage() throws {
            try Cluster.run(Self.options(2)) { cluster in
                let etcd = try #require(cluster.etcd)
                try cluster.startUnjoined()
                try cluster.expectCommand("holdfast kv put kept 1")
                try Self.reconfigure(cluster.hosts[0], engine: etcd.configuration("prefix: /other"))
                try cluster.expectCommand(
                    "holdfast init test --from store", at: cluster.hosts[1], status: 78,
                    prints: "still running, on h1")
            }
        }

        @Test(
            "Jobs and locks run through the restore of a snapshot, which loses nothing (V13, V14)")
        func restoredWhileRunning() throws {
            try Cluster.runFormed(Self.options(2)) { cluster in
                let etcd = try #require(cluster.etcd)
                try cluster.checkStoreRestore(save: etcd.saveSnapshot) {
                    try etcd.restoreSnapshot()
                    try etcd.start()
                }
            }
        }

        @Test("A removed host does not take over a store from before its removal (V7)")
        func removedHostReturns() throws {
            var options = Self.options(2)
            options.isNetworked = true
            try Cluster.runFormed(options) { cluster in
                let (etcd, removed) = (try #require(cluster.etcd), cluster.hosts[1])
                var (command, log) = cluster.recorder("web")
                try cluster.apply("  web: {command: \(command), hosts: {prefer: {host: h1}}}")
                let run = try cluster.waitUntilRunning("web", preferring: "h1")
                removed.kill()
                try etcd.saveSnapshot()
                try cluster.retryUntilSuccess("holdfast remove h2")
                try cluster.expectCommand("holdfast kv put late 1")
                try cluster.network.cut("h1", "e1")
                try etcd.restoreSnapshot()
                try etcd.start()
                try removed.start()
                try removed.waitUntilResponding()
                MonotonicClock.sleep(cluster.leaseSeconds * 3)
                try cluster.expectCommand("! holdfast kv put late 2", at: removed)
                log.readNewLines()
                #expect(log.runs.last?.token == run.token && log.violations.isEmpty)
            }
        }

        @Test("Hosts that start after a restore run nothing until a recovery (V7)")
        func restoredWhileDown() throws {
            try Cluster.runFormed(Self.options(2)) { cluster in
                let etcd = try #require(cluster.etcd)
                try cluster.apply("  web: {command: [sleep, '1000']}")
                let before = try cluster.waitUntilRunning("web")
                try etcd.saveSnapshot()
                try cluster.expectCommand("holdfast kv put late 1 && sleep 3")
                for host in cluster.hosts { host.kill() }
                try etcd.restoreSnapshot()
                try etcd.start()
                try cluster.hosts[1].start()
                MonotonicClock.sleep(cluster.leaseSeconds * 2)
                try cluster.hosts[0].start()
                MonotonicClock.sleep(cluster.leaseSeconds)
                #expect(!cluster.hosts.contains { $0.isServing })
                try cluster.expectCommand(
                    "holdfast status", at: cluster.hosts[1], status: 69,
                    prints: "'holdfast recover' on h1")
                try cluster.expectCommand("holdfast recover --name test")
                _ = try cluster.waitUntilRunning("web", above: before.token ?? 0)
                try cluster.waitUntilServing()
                try cluster.expectCommand("holdfast kv get late", at: cluster.hosts[1], prints: "1")
            }
        }

        @Test(
            "A new host continues with the store's data, but only after all old hosts are gone (R4)"
        )
        func allHostsLost() throws {
            try Cluster.run(Self.options(2)) { cluster in
                let (old, new) = (cluster.hosts[0], cluster.hosts[1])
                try cluster.startUnjoined()
                try cluster.apply("  web: {command: [sleep, '1000']}")
                let before = try cluster.waitUntilRunning("web")
                try cluster.expectCommand(
                    "for n in $(seq 300); do holdfast kv put k$n $n || exit; done")
                let advice = try cluster.expectCommand(
                    "holdfast init test 2>&1 | tr -s ' \\n' ' '", at: new, prints: "--from store")
                #expect(!advice.contains("etcdctl del"))
                try cluster.expectCommand(
                    "holdfast init other --from store", at: new, status: 78,
                    prints: "has no cluster")
                try cluster.expectCommand(
                    "holdfast init test --from store", at: new, status: 78, prints: "still running")
                try cluster.expectCommand("holdfast kv put last 1")
                old.kill()
                try cluster.expectCommand(
                    "holdfast init test --from store --dry-run && holdfast init test --from store",
                    at: new, prints: "Cluster test is on hold on etcd")
                try cluster.expectCommand("holdfast recover --name test", at: new)
                _ = try cluster.waitUntilRunning("web", above: before.token ?? 0, at: new)
                try new.restartAgent()
                try cluster.retryUntilSuccess(
                    "holdfast kv get last && holdfast kv get k99", at: new)
                try old.start()
                try cluster.retryUntilSuccess("holdfast status | grep 'another cluster'", at: old)
                #expect(!old.isServing)
            }
        }

        @Test("A removed host cannot delete the cluster's data, and an open etcd gets a warning")
        func removedHost() throws {
            try Cluster.runFormed(Self.options(2)) { cluster in
                let (etcd, host) = (try #require(cluster.etcd), cluster.hosts[1])
                let login = "user: nobody, password_file: /dev/null"
                try Self.reconfigure(host, engine: etcd.configuration(login))
                try cluster.waitUntilServing()
                try cluster.expectCommand(
                    "holdfast doctor; true", at: host, prints: "without credentials", "without TLS")
                try cluster.expectCommand("holdfast kv put kept 1", at: host)
                try cluster.retryUntilSuccess("holdfast remove h1", at: host)
                try cluster.retryUntilSuccess("holdfast status | grep 'was removed'")
                try cluster.expectCommand("holdfast leave --destroy test")
                try cluster.retryUntilSuccess("holdfast kv get kept", at: host)
            }
        }

        @Test("A host with an older copy of its data directory recovers with the rows in etcd (V7)")
        func adoption() throws {
            try Cluster.runFormed(Self.options(1)) { cluster in
                let host = cluster.hosts[0]
                try cluster.expectCommand("holdfast kv put deleted 1")
                host.kill()
                try cluster.expectCommand("cp -a \(host.dataPath) old")
                try host.start()
                try cluster.retryUntilSuccess("holdfast kv put late 1")
                try cluster.expectCommand("holdfast kv delete deleted")
                host.kill()
                try cluster.expectCommand(
                    "rm -r \(host.dataPath) && cp -a old \(host.dataPath) && "
                        + "\(TestPrograms.agent) --config \(host.configurationPath) --adopt-data",
                    prints: "run 'holdfast recover'")
                try host.start()
                try cluster.retryUntilSuccess("holdfast recover --name test")
                try cluster.retryUntilSuccess("holdfast kv get late")
                try cluster.expectCommand("holdfast kv get deleted", status: 4)
            }
        }

        @Test("A cluster moves from etcd to the built-in engine and back, with rising tokens")
        func migration() throws {
            try Cluster.runFormed(Self.options(2)) { cluster in
                let (etcd, host) = (try #require(cluster.etcd), cluster.hosts[1])
                try cluster.apply("  web: {command: [sleep, '1000']}")
                try cluster.expectCommand("for i in $(seq 150); do holdfast kv put k$i $i; done")
                // The voter hands over when it leaves. It refuses during its first three seconds.
                try cluster.retryUntilSuccess("holdfast leave")
                var token = try cluster.waitUntilRunning("web", at: host).token ?? 0
                for engine in [nil, etcd.configuration()] {
                    try cluster.expectCommand(
                        "rm -f moved; holdfast backup moved && holdfast leave --destroy test",
                        at: host)
                    #expect(try etcd.keys == [])
                    try cluster.retryUntilSuccess(
                        "holdfast status | grep 'not in a cluster'", at: host)
                    try Self.reconfigure(host, engine: engine)
                    try cluster.expectCommand(
                        "holdfast init test --from moved && holdfast recover --name test", at: host)
                    token = try cluster.waitUntilRunning("web", above: token, at: host).token ?? 0
                    #expect(
                        try host.api.send(.listVoters).desiredVoterCount == (engine == nil ? 3 : 1))
                }
                try cluster.hosts[0].join(host)
                host.kill()
                try cluster.retryUntilSuccess("test $(holdfast kv get k150) = 150")
            }
        }

        @Test("A development cluster runs its own etcd, which only its user can reach")
        func development() throws {
            try Cluster.run(Cluster.Options(size: 1, etcd: nil)) { cluster in
                try cluster.expectCommand(
                    "PATH=/nowhere \(TestPrograms.command) dev --engine etcd", status: 69,
                    prints: "apt install etcd-server")
                let port = try FreePorts.find(1)[0]
                let output = try cluster.expectCommand(
                    """
                    export HOLDFAST_SOCKET=$PWD/dev/h2/holdfast.sock
                    for options in '--engine etcd --hosts 2' ''; do
                        holdfast dev --directory dev --base-port \(port) --term 2s $options &
                        for _ in $(seq 150); do holdfast kv put k${#options} kept >/dev/null 2>&1 && break; sleep 0.2; done
                        echo value=$(holdfast kv get k23); holdfast status; stat -c mode=%a dev/etcd
                        kill $!; wait $! || exit
                    done
                    ! pgrep -x etcd | xargs -r pwdx | grep $PWD/
                    """, prints: "etcd responds", "mode=700")
                #expect(output.matches(of: /value=kept/).count == 2)
            }
        }
    }
}
