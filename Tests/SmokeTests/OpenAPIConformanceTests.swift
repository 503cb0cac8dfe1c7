import HoldfastAPI
import Testing

@testable import ClusterHarness

@Suite("OpenAPI conformance", .timeLimit(.minutes(5)))
struct OpenAPIConformanceTests {
    /// Returns the end of the script's output, last line first, because that line has the error.
    private static func failure(in output: String) -> String {
        output.split(separator: "\n").suffix(20).reversed().joined(separator: "\n")
    }

    @Test("Real responses of every endpoint match the OpenAPI document, without unknown fields")
    func responses() throws {
        // The script twice waits for a lease to expire, so the lease is as short as load allows.
        let options = Cluster.Options(
            leaseSeconds: 6,
            leaseSettings: [
                "heartbeat: 500ms", "soft: 3s", "fence: 3600ms", "wake_up: 1200ms", "kill: 900ms",
            ]
        )
        try Cluster.run(options) { cluster in
            for host in cluster.hosts { try host.start() }
            for host in cluster.hosts { try host.waitUntilResponding() }
            let hosts = try cluster.hosts.map {
                "\($0.socket):\(try #require($0.agent).processID)"
            }
            let directory = "/" + #filePath.split(separator: "/").dropLast().joined(separator: "/")
            let script = "/usr/bin/python3 '\(directory)/validate-responses.py' "
            let result = try cluster.shell(script + hosts.joined(separator: " "), timeout: 240)
            try #require(result.status == 0, "\(Self.failure(in: result.output))")
            let requests = result.output.split(separator: "\n").map { $0.split(separator: " ") }
            let covered = requests.compactMap { words in
                AnyEndpoint.all.first { endpoint in
                    words.starts(with: [endpoint.method.rawValue[...], endpoint.path[...]])
                        && endpoint.selector.map { words.contains($0.name[...]) } != false
                }
            }
            for endpoint in AnyEndpoint.all where !covered.contains(where: { $0 === endpoint }) {
                Issue.record("add a request to validate-responses.py: \(endpoint.summary)")
            }
        }
    }
}
