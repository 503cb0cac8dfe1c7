internal import Holdfast
internal import HoldfastAPI
internal import HoldfastCore
internal import HoldfastRecords
internal import HoldfastSpec

extension JobsFile {
    /// Checks the file's `depends_on` fields against the jobs in the cluster.
    ///
    /// The agent repeats the check, but it cannot report lines.
    ///
    /// - Throws: `InvalidConfigFileError` if a dependency is invalid, or `APIFailure` if a job
    ///   cannot be read.
    func checkDependencies(_ client: HoldfastClient) throws {
        try self.checkDependencies { key in
            do {
                let document = try client.wait { try await $0.describe(key.text) }
                return document.job.map { .init($0) } ?? .missing
            } catch let error as APIFailure where error.exitStatus == .unknownKey {
                return .missing
            }
        }
    }

    /// The file's jobs, each after the jobs that it depends on.
    ///
    /// A large file is applied in several requests, and a dependency must not be in a later one.
    var jobsInDependencyOrder: [Definition] {
        self.jobs.map { (key: $0.key, dependencies: $0.spec.dependencies) }.dependencyLevels
            .joined().map { self.jobs[$0] }
    }
}
