import Foundation
import Glibc
import HoldfastAPI
import HoldfastCommand
import HoldfastCore
import Testing

@testable import ClusterHarness

extension EndToEndTests {
    /// Upgrades a busy cluster from the package of `Tests/gate --earlier`, and rolls it back.
    ///
    /// Without that option, both releases are the programs under test.
    @Suite("Upgrades")
    struct UpgradeTests {
        @Test(
            "A rolling upgrade and a rollback lose no work and restart no service",
            .timeLimit(.minutes(8)))
        func upgradeAndRollback() throws {
            try Cluster.run(.init(leaseSeconds: 10)) { cluster in
                let package = ProcessInfo.processInfo.environment["HOLDFAST_EARLIER_PACKAGE"]
                let old = try Release("old", package: package, cluster)
                let new = try Release("new", package: nil, cluster)
                try #require(package == nil || old.version != new.version)
                for host in cluster.hosts { try old.install(on: host) }
                try cluster.start()
                var (command, log) = cluster.recorder("web")
                let load = try Load(service: command, cluster)
                let run = try cluster.waitUntilRunning("web")
                try log.wait(for: run.token)

                var versions = cluster.hosts.map { _ in old.version }
                func check(_ step: String) throws {
                    try cluster.waitUntilServing()
                    for host in cluster.hosts {
                        try MonotonicClock.wait(30, until: "\(host.name) to list \(versions)") {
                            (try? host.api.send(.listHosts))?.hosts.compactMap(\.version)
                                == versions
                        }
                        let now = try cluster.waitUntilRunning("web", at: host)
                        #expect(now.pid == run.pid && now.token == run.token, "\(step)")
                    }
                    try Self.checkWrites(step, cluster)
                    try Self.checkConnections(step, cluster)
                    try Self.checkLogs(cluster)
                    try load.waitForProgress(after: step)
                }
                try check("start")

                let steps = [(new, 2), (new, 0), (new, 1), (old, 0), (old, 2), (old, 1)]
                for (step, (release, index)) in steps.enumerated() {
                    let host = cluster.hosts[index]
                    try release.install(on: host)
                    // The guard and the agent can be replaced in either order.
                    for isGuard in step % 3 == 1 ? [false, true] : [true, false] {
                        if isGuard {
                            try Self.replaceGuard(of: host)
                        } else {
                            try Self.restartAgent(of: host)
                            versions[index] = release.version
                        }
                        try check("\(step)-\(host.name)-\(isGuard ? "guard" : "agent")")
                    }
                }

                print("figure: \(old.version) to \(new.version) and back: \(try load.finish())")
                log.readNewLines()
                #expect(log.violations == [])
                #expect(log.runs.count == 1)
                for host in cluster.hosts {
                    #expect(!TestFile.read(host.agentLog).contains("malformed frame"))
                }
            }
        }

        /// Writes a value on each host with that host's installed CLI, and reads it on the next
        /// host.
        private static func checkWrites(_ step: String, _ cluster: Cluster) throws {
            for (index, host) in cluster.hosts.enumerated() {
                let reader = cluster.hosts[(index + 1) % cluster.hosts.count]
                let key = "\(step).\(host.name)"
                try cluster.expectCommand(
                    "\(Release.link(of: host))/holdfast kv put \(key) written", at: host)
                try cluster.expectCommand(
                    "\(Release.link(of: reader))/holdfast kv get \(key)", at: reader,
                    prints: "written")
            }
        }

        /// Reads a log with the installed CLI of its host, whose agent may be of the other release.
        private static func checkLogs(_ cluster: Cluster) throws {
            let host = cluster.hosts[0]
            try cluster.retryUntilSuccess(
                "\(Release.link(of: host))/holdfast logs greeter | grep -x hello", at: host)
        }

        /// Starts a key from each host, and reaches it and a job's socket from every host.
        private static func checkConnections(_ step: String, _ cluster: Cluster) throws {
            for starter in cluster.hosts {
                let key = "echo@\(step).\(starter.name)"
                for host in [starter] + cluster.hosts {
                    try cluster.expectCommand(
                        "echo hello | \(Release.link(of: host))/holdfast connect \(key)", at: host,
                        prints: "\(key) hello")
                }
                try cluster.retryUntilSuccess(
                    "echo hello | socat -t5 - UNIX:\(starter.socket.dropLast(5)).d/echo.sock | grep hello"
                )
            }
        }

        private static func replaceGuard(of host: TestHost) throws {
            let process = try #require(host.guardProcess)
            let offset = TestFile.size(host.guardLog)
            process.signal(SIGHUP)
            try MonotonicClock.wait(30, until: "the new guard of \(host.name) to take over") {
                TestFile.read(host.guardLog, from: offset).contains("reloaded the guard")
            }
            #expect(
                try FileManager.default.destinationOfSymbolicLink(
                    atPath: "/proc/\(process.processID)/exe")
                    == URL(filePath: host.programs.guardProgram).resolvingSymlinksInPath().path)
        }

        private static func restartAgent(of host: TestHost) throws {
            let process = try #require(host.agent)
            process.signal(SIGTERM)
            try #require(process.waitForExit(20) != nil)
            try host.startAgent()
        }
    }
}

extension EndToEndTests.UpgradeTests {
    /// Ticks, and on each host a client that writes values, takes a lock and adds tasks.
    ///
    /// Each kind of work appends its successes to a file.
    private struct Load {
        private let cluster: Cluster
        private let clients: [ChildProcess]
        private var directory: String { self.cluster.scratch.path + "/load" }

        init(service: String, _ cluster: Cluster) throws {
            self.cluster = cluster
            try cluster.expectCommand(
                """
                mkdir -m 777 load && cd load
                echo 'read line; echo $HOLDFAST_KEY $line' > echo
                \(Release.link(of: cluster.hosts[0]))/holdfast apply - <<END
                version: 1
                jobs:
                  web: {command: \(service)}
                  greeter: {shell: echo hello; exec sleep 999, hosts: {require: {host: h1}}}
                  tick: {shell: printenv HOLDFAST_TICK >>$PWD/ticks, schedule: {every: 1s}}
                  echo: {shell: 'exec socat UNIX-LISTEN:echo.sock,fork,unlink-early,mode=666 "EXEC:sh echo"', directory: $PWD, socket: {path: echo.sock}}
                  echo@:
                    shell: exec socat -t5 TCP-LISTEN:\\$PORT,bind=127.0.0.1,fork "EXEC:sh echo"
                    directory: $PWD
                    max_instances: 50
                    port: {idle_timeout: 5s}
                queues:
                  work: {directory: $PWD, concurrency: 4}
                END
                """)
            self.clients = try cluster.hosts.map { host in
                let script = """
                    PATH=\(Release.link(of: host)):$PATH; cd \(cluster.scratch.path)/load
                    while [ ! -e stop ] && [ $SECONDS -lt 480 ]; do
                        id=$0-$((++n))
                        holdfast kv put $id $id && echo $id >>values.$0
                        holdfast lock turn -- sh -c 'printenv HOLDFAST_TOKEN >>tokens' && echo >>locks.$0
                        holdfast queue add work --key $id -- sh -c "echo $id >>tasks" && echo $id >>added.$0
                        sleep 0.2
                    done
                    """
                return try ChildProcess(
                    ["/bin/bash", "-c", script, host.name], output: host.directory + "-load.log",
                    environment: ["HOLDFAST_SOCKET=\(host.socket)"])
            }
        }

        func waitForProgress(after step: String) throws {
            let files =
                ["ticks", "tasks"]
                + self.cluster.hosts.flatMap { host in
                    ["values", "locks", "added"].map { "\($0).\(host.name)" }
                }
            for (file, count) in files.map({ ($0, self.lines($0).count) }) {
                try MonotonicClock.wait(60, until: "more \(file) after \(step)") {
                    self.lines(file).count > count
                }
            }
        }

        /// Stops the clients, checks that nothing was lost or repeated, and returns the counts.
        func finish() throws -> String {
            try TestFile.write("", to: self.directory + "/stop")
            for client in self.clients { try #require(client.waitForExit(60) != nil) }
            let added = self.cluster.hosts.flatMap { self.lines("added.\($0.name)") }
            try MonotonicClock.wait(60, until: "every added task to run") {
                Set(self.lines("tasks")).isSuperset(of: added)
            }
            let values = self.cluster.hosts.flatMap { self.lines("values.\($0.name)") }
            for key in values {
                let request = EndpointRequest(.getEntry, "default", key)
                #expect(try self.cluster.hosts[0].api.send(request).text == key)
            }
            let (ticks, tasks) = (self.lines("ticks"), self.lines("tasks"))
            #expect(Set(ticks).count == ticks.count && Set(tasks).count == tasks.count)
            let tokens = try self.lines("tokens").map { try #require(UInt64($0)) }
            #expect(tokens == Set(tokens).sorted())
            return "\(values.count) values, \(tokens.count) locks, \(tasks.count) tasks, "
                + "\(ticks.count) ticks"
        }

        private func lines(_ file: String) -> [String] {
            TestFile.read("\(self.directory)/\(file)").components(separatedBy: "\n").dropLast()
        }
    }
}

/// A directory with the programs of one release.
private struct Release {
    let version: String
    private let directory: String

    /// Unpacks a Debian package, or else copies the programs under test.
    init(_ name: String, package: String?, _ cluster: Cluster) throws {
        self.directory = "\(cluster.scratch.path)/\(name)"
        let copy =
            package.map { "dpkg-deb -x '\($0)' root && cp root/usr/{bin,sbin}/* ." }
            ?? "cp \(TestPrograms.command){,-cli,d,-guard,-run} ."
        self.version = try cluster.expectCommand(
            "umask 022 && mkdir \(name) && cd \(name) && \(copy) && ./holdfast --version"
        ).trimmingCharacters(in: .newlines)
    }

    /// Returns the path of the symbolic link to the release that is installed on `host`.
    static func link(of host: TestHost) -> String { host.directory + "-programs" }

    /// Replaces the program files of `host`, without affecting running processes.
    func install(on host: TestHost) throws {
        let link = Self.link(of: host)
        try #require(
            symlink(self.directory, link + ".next") == 0 && rename(link + ".next", link) == 0)
        host.programs = (link + "/holdfastd", link + "/holdfast-guard")
    }
}
