@testable import ClusterHarness

/// A program that uses the library, beside one host of a test, and what it said.
final class LibraryProgram {
    let process: ChildProcess
    private let path: String

    init(_ command: [String], at host: TestHost, _ cluster: Cluster) throws {
        self.path = cluster.scratch.path + "/program.\(UInt64.random(in: 0...UInt64.max))"
        self.process = try ChildProcess(
            command, output: self.path,
            environment: ["HOLDFAST_SOCKET=\(host.socket)", "HOME=\(cluster.scratch.path)"])
    }

    var output: String { TestFile.read(self.path) }

    var lines: [String] { self.output.split(separator: "\n").map(String.init) }

    func wait(for text: String, within limit: Double = 20) throws {
        do {
            try Instant.wait(limit, until: "'\(text)'") { self.output.contains(text) }
        } catch {
            throw Trouble("\(error); it said '\(self.output)'")
        }
    }

    func end(_ limit: Double = 30) throws -> ChildProcess.End {
        guard let end = self.process.waitForEnd(limit) else {
            throw Trouble("it did not end; it said '\(self.output)'")
        }
        return end
    }
}
