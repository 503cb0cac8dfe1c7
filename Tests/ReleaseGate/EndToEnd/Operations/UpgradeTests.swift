import Foundation
import Glibc
import HoldfastAPI
import HoldfastCommand
import HoldfastCore
import Testing

@testable import ClusterHarness

extension EndToEndTests {
    /// Tests rolling upgrades by running the current programs under two version numbers in one
    /// cluster.
    @Suite("Upgrades")
    struct UpgradeTests {
        @Test(
            "A rolling upgrade keeps jobs and writes working, and blocks rekey until it completes",
            .timeLimit(.minutes(4)))
        func rollingUpgrade() throws {
            try Cluster.run(.init(leaseSeconds: 10)) { cluster in
                let old = try Release(version: Release.zeroVersion, in: cluster.scratch)
                let new = try Release(version: Version.text, in: cluster.scratch)
                for host in cluster.hosts { try old.install(on: host) }
                try cluster.start()
                var (command, log) = cluster.recorder("web")
                try cluster.apply("  web: {command: \(command)}\n")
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
                }
                try check("start")

                for (step, index) in [2, 0, 1].enumerated() {
                    let host = cluster.hosts[index]
                    try new.install(on: host)
                    // The guard and the agent can be upgraded in either order.
                    for isGuard in step == 1 ? [false, true] : [true, false] {
                        if isGuard {
                            try Self.replaceGuard(of: host)
                        } else {
                            try Self.restartAgent(of: host)
                            versions[index] = new.version
                        }
                        try check("\(host.name)-\(isGuard ? "guard" : "agent")")
                    }
                    if let oldest = versions.firstIndex(of: old.version) {
                        try Self.expectRekeyRejected(
                            at: host, naming: cluster.hosts[oldest], cluster)
                    } else {
                        try cluster.retryUntilSuccess("holdfast rekey", at: host)
                    }
                }

                log.readNewLines()
                #expect(log.violations == [])
                #expect(log.runs.count == 1)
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

        private static func replaceGuard(of host: TestHost) throws {
            let process = try #require(host.guardProcess)
            process.signal(SIGHUP)
            try MonotonicClock.wait(30, until: "the new guard of \(host.name) to take over") {
                TestFile.read(host.guardLog).contains("reloaded the guard")
            }
            #expect(process.isAlive)
        }

        private static func restartAgent(of host: TestHost) throws {
            let process = try #require(host.agent)
            process.signal(SIGTERM)
            try #require(process.waitForExit(20) != nil)
            try host.startAgent()
        }

        /// Checks that `rekey` is rejected while a host runs an old version.
        ///
        /// The command needs version 0.2.0 on every host.
        private static func expectRekeyRejected(
            at host: TestHost, naming oldHost: TestHost, _ cluster: Cluster
        ) throws {
            // Retry, because an agent that has just started rejects the command for a different
            // reason.
            try MonotonicClock.wait(30, every: 0.2, until: "rekey to name \(oldHost.name)") {
                try cluster.expectCommand("holdfast rekey", at: host, status: 75)
                    .contains("\(oldHost.name) runs an older version")
            }
        }
    }
}

/// A copy of the programs under test that reports a given version.
private struct Release {
    /// A version string that is lower than any real version.
    ///
    /// It has the length of the current version, so it can be patched into a binary.
    static let zeroVersion = String(Version.text.map { $0.isNumber ? "0" : $0 })

    let version: String
    private let directory: String

    init(version: String, in scratch: ScratchDirectory) throws {
        self.version = version
        self.directory = "\(scratch.path)/release-\(version)"
        try #require(mkdir(self.directory, 0o755) == 0 && chmod(self.directory, 0o755) == 0)
        try #require(try self.copy(TestPrograms.agent, as: "holdfastd"))
        try #require(try self.copy(TestPrograms.command, as: "holdfast"))
        try #require(try self.copy(TestPrograms.command + "-cli", as: "holdfast-cli"))
        // The guard never reports a version, so the linker may drop its version marker.
        _ = try self.copy(TestPrograms.guardProgram, as: "holdfast-guard")
        _ = try self.copy(TestPrograms.runner, as: "holdfast-run")
    }

    /// Copies a program and patches its version marker.
    ///
    /// Returns whether the program has a marker.
    private func copy(_ program: String, as name: String) throws -> Bool {
        let prefix = "holdfast-version:"
        var bytes = try Data(contentsOf: URL(filePath: program))
        let marker = bytes.range(of: Data((prefix + Version.text).utf8))
        if let marker { bytes.replaceSubrange(marker, with: Data((prefix + self.version).utf8)) }
        let path = "\(self.directory)/\(name)"
        try bytes.write(to: URL(filePath: path))
        try #require(chmod(path, 0o755) == 0)
        return marker != nil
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
