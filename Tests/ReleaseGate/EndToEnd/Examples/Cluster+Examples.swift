import HoldfastAPI
import Testing

@testable import ClusterHarness

extension Cluster {
    /// Checks the jobs file of an example, which must cause no warning, and applies it.
    func applyExample(_ name: String) throws {
        let file = "\(TestPrograms.examples)/\(name)/jobs.yaml"
        let result = try self.shell(
            "holdfast check \(file) && holdfast apply \(file)", timeout: 120)
        try #require(result.status == 0, "\(result.output)")
        #expect(!result.output.contains("warning"), "\(result.output)")
    }

    /// Cuts off the host that runs `key`, and returns the host on which the job is ready next.
    func failOver(_ key: String) throws -> TestHost {
        let run = try self.waitUntilRunning(key)
        try self.network.isolate([run.host ?? ""])
        let next = try self.waitUntilRunning(
            key, above: run.token ?? 0, at: self.hosts.first { $0.name != run.host }, within: 60)
        return try self[next.host ?? ""]
    }

    /// Ends a partition, and waits until all hosts are serving.
    func heal() throws {
        try self.network.heal()
        try self.waitUntilServing()
        try self.waitUntilAllVotersRespond()
    }
}
