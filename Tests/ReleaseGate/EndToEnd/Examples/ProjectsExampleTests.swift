import TestSupport
import Testing

@testable import ClusterHarness

extension EndToEndTests {
    @Suite("The example with a Fossil for each subdomain", .enabled(if: Privileges.canChangeUser))
    struct ProjectsExampleTests {
        private static let tenantCount = 200

        /// Gives each project a file that repeats its name, and adapts the example to the test's paths.
        ///
        /// Fossil 2.21 stores its URL during the first request, and answers a simultaneous one with 400.
        private static func setUp(_ cluster: Cluster) throws {
            let (example, here) = (TestPrograms.examples + "/projects", cluster.scratch.path)
            let jobUser = TestAccount.jobs.name
            try cluster.expectCommand(
                """
                set -e; export USER=admin
                mkdir projects && fossil init -A admin empty.fossil
                for name in $(seq -f t%g \(Self.tenantCount)); do
                    cp empty.fossil projects/$name.fossil
                    yes $name | head -n 100000 > data
                    fossil unversioned add data -R projects/$name.fossil
                    fossil sql -R projects/$name.fossil \\
                        "INSERT INTO config VALUES ('baseurl:http://$name.example.com', 1, now())"
                done
                chown -R \(jobUser) projects
                sed 's|/opt/projects|\(example)|; s|/srv/projects|\(here)/projects|; s|user: projects|user: \(jobUser)|; s|10m|2s|' \\
                    \(example)/jobs.yaml > jobs.yaml
                holdfast apply jobs.yaml
                test $(wc -l < \(example)/projects.conf) -le 10
                {
                    echo 'user www-data; daemon off; pid \(here)/nginx.pid; events {}'
                    echo 'http { access_log off; proxy_temp_path \(here)/nginx;'
                    sed 's|/run/holdfast/holdfast|\(cluster.hosts[0].socket.dropLast(5))|; s|^server {|& listen 127.0.0.1:8080;|' \\
                        \(example)/projects.conf
                    echo '}'
                } > nginx.conf
                """)
            try cluster.hosts[0].configure(
                "access", "{grants: [{user: www-data, jobs: [project@*]}]}")
            try cluster.hosts[0].restartAgent()
            try cluster.waitUntilServing()
        }

        @Test(
            "C44: Tenants share nginx's connections through faults, and each response is whole and their own",
            .timeLimit(.minutes(15)))
        func sharedConnections() throws {
            try Cluster.runFormed(.init(leaseSeconds: 8, isNetworked: true)) { cluster in
                try Self.setUp(cluster)
                let nginx = try cluster.startShell(
                    "exec nginx -e stderr -c $PWD/nginx.conf", output: "nginx.log")
                defer { _ = try? cluster.shell("kill $(cat nginx.pid)") }
                try cluster.retryUntilSuccess(
                    "curl -fs -H 'Host: t1.example.com' -o /dev/null http://127.0.0.1:8080/uv/data")
                let browsers = try cluster.startShell(
                    "\(TestPrograms.python)/tenants.py \(Self.tenantCount) stop",
                    output: "tenants.log")
                defer { browsers.kill() }
                func awaitResponses() throws {
                    try cluster.expectCommand("grep -c served tenants.log > count; true")
                    try cluster.retryUntilSuccess(
                        "test $(grep -c served tenants.log) -gt $(($(cat count) + 100))",
                        within: 120)
                }
                for host in cluster.hosts {
                    try awaitResponses()
                    try cluster.expectCommand(
                        "for n in $(seq 8) $(seq 8); do holdfast signal project@t$n KILL; done; true"
                    )
                    try awaitResponses()
                    try host.restartAgent()
                }
                try awaitResponses()
                try cluster.network.isolate([cluster.hosts[2].name])
                try cluster.retryUntilSuccess("holdfast events | grep 'h3.*expired'")
                try awaitResponses()
                try cluster.heal()
                try awaitResponses()
                try cluster.retryUntilSuccess(
                    "test $(grep served tenants.log | sort -u | wc -l) = \(Self.tenantCount)",
                    within: 240)
                try cluster.expectCommand("touch stop")
                let end = browsers.waitForExit(120)
                let summary = try cluster.shell("grep -v served tenants.log").output
                #expect(end == .exited(0), "\(summary)")
                print(summary)
                #expect(nginx.waitForExit(0) == nil)
                try cluster.retryUntilSuccess(
                    "test $(holdfast ps project@ | grep -c ' running ') -le 1")
            }
        }
    }
}
