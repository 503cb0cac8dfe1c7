import Foundation
import HoldfastAPI
import TestSupport
import Testing

@testable import ClusterHarness

extension EndToEndTests {
    /// Applies the jobs file of each example unchanged, with the real programs.
    @Suite(
        "Examples with real services",
        .enabled(if: Privileges.canCreateNetworkNamespaces, Privileges.networkRequirement),
        .timeLimit(.minutes(5)))
    struct ServiceExampleTests {
        @Test("PostgreSQL keeps its rows through a partition and a move")
        func postgresql() throws {
            let setup = """
                [ ! -e /srv/shared/postgresql ] || exit 0
                install -d -o postgres -m 700 /srv/shared/postgresql
                echo secret > /run/password
                cd /; runuser -u postgres -- /usr/lib/postgresql/15/bin/initdb --no-sync \
                    -D /srv/shared/postgresql --auth-local=peer --auth-host=scram-sha-256 \
                    --pwfile=/run/password
                """
            try Cluster.runOnMachines(setup: setup) { cluster in
                let psql = "PGPASSWORD=secret psql -h 127.0.0.1 -U postgres -At"
                let count = psql + " -c \"select 'rows: ' || count(*) from t\""
                try cluster.applyExample("postgresql")
                try cluster.expectCommand(
                    psql + " -c 'create table t as select generate_series(1, 50000)'")
                try cluster.expectCommand("holdfast reload db")

                let second = try cluster.failOver("db")
                try cluster.expectCommand(count, at: second, prints: "rows: 50000")
                try cluster.expectCommand(
                    "holdfast logs db | grep 'automatic recovery in progress'", at: second)
                try cluster.heal()

                // An idle client must not delay the shutdown. The next host has no storage.
                let others = cluster.hosts.filter { $0 !== second }
                try cluster.expectCommand("umount /srv/shared", at: others[0])
                let result = try cluster.shell(
                    "(echo 'select 1;'; sleep 3) | \(psql) & sleep 1\n"
                        + "holdfast move db \(others[0].name); status=$?; wait; exit $status",
                    at: second)
                #expect(result.status != 0 && result.output.contains("pre_start"), "\(result)")
                try cluster.retryUntilSuccess(count + " | grep 'rows: 50000'", at: others[0])
                try cluster.expectCommand(
                    "holdfast logs db --host \(second.name)", prints: "fast shutdown request")
            }
        }

        @Test("celery beat starts after Redis, and sends tasks from another host after a failover")
        func celery() throws {
            let setup = """
                useradd --system shop
                install -D -m 644 $examples/celery/shop.py /opt/shop/shop.py
                install -D -m 600 /dev/null /etc/shop/env
                echo 'REDIS_PASSWORD=only-in-the-file' > /etc/shop/env
                """
            try Cluster.runOnMachines(setup: setup) { cluster in
                func waitForTask(at host: TestHost) throws {
                    let beat = try cluster.waitUntilRunning("beat", at: host)
                    try cluster.retryUntilSuccess(
                        "holdfast logs worker | grep 'sent by beat on \(beat.host ?? "") "
                            + "with token \(beat.token ?? 0)$'", at: host)
                }
                try cluster.applyExample("celery")
                try waitForTask(at: cluster.hosts[0])
                try cluster.expectCommand("! holdfast logs worker | grep 'Cannot connect'")
                let second = try cluster.failOver("beat")
                try waitForTask(at: second)
                try cluster.expectCommand("ls /var/cache/shop-beat", at: second, prints: "schedule")
                try cluster.expectCommand(
                    "grep -rl only-in-the-file h?/data h?/*.log", at: second, status: 1)
            }
        }

        @Test("nginx serves port 80 without root, reloads, and comes back after it is killed")
        func nginx() throws {
            let setup = "install -m 644 $examples/nginx/web.conf /etc/nginx/web.conf"
            try Cluster.runOnMachines(setup: setup) { cluster in
                let curl = "curl -sS http://127.0.0.1/page"
                try cluster.applyExample("nginx")
                let first = try cluster.waitUntilRunning("web")
                let host = try cluster[first.host ?? ""]
                try cluster.expectCommand(curl, at: host, prints: "Hello from nginx")
                try cluster.expectCommand(
                    "ps -o user=,args= -p \(first.pid ?? 0)", prints: "www-data", "master process")
                try cluster.retryUntilSuccess("holdfast logs web | grep 'GET /page'")

                try cluster.expectCommand(
                    "sed -i s/Hello/Reloaded/ /etc/nginx/web.conf; holdfast reload web", at: host)
                try cluster.retryUntilSuccess(curl + " | grep Reloaded", at: host)
                try cluster.expectCommand(
                    "echo nonsense >> /etc/nginx/web.conf; ! holdfast reload web", at: host)
                #expect(try cluster.whereis("web", at: host).token == first.token)

                // The configuration is invalid on this host, so the job must move.
                try cluster.expectCommand("holdfast signal web KILL")
                let second = try cluster.waitUntilRunning(
                    "web", above: first.token ?? 0, within: 60)
                #expect(second.host != first.host)
                try cluster.expectCommand("holdfast history web", prints: "pre_start failed")
                try cluster.expectCommand(curl, at: cluster.failOver("web"), prints: "Hello")
            }
        }
    }
}
