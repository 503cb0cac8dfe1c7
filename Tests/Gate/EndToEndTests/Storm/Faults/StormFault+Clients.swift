import Glibc
import Holdfast
import HoldfastAPI
import HoldfastJSON
import HoldfastSpec

@testable import ClusterHarness

/// Users that take all they can get.
extension StormFault {
    static let ofClients = [
        Self.silentConnections, .largeBodies, .followers, .manyJobs, .endlessLoops,
    ]

    private static let silentConnections = StormFault("silent connections", costs: .nothing) {
        place in
        let strangers = (0..<300).compactMap { _ in try? Stranger(path: place.host.socket) }
        return { withExtendedLifetime(strangers) {} }
    }

    /// All of them end at one moment, so that they are read at one moment.
    private static let largeBodies = StormFault("large bodies", costs: .nothing) { place in
        let strangers = (0..<3).compactMap { _ in try? Stranger(path: place.host.socket) }
        let numbers = String(repeating: "1,", count: 4_000_000)
        let body = Array("{\"pid\":1,\"x\":[\(numbers)".utf8)
        let end = Array("1]}".utf8)
        let head = """
            POST /v1/locks/greedy HTTP/1.1\r
            host: holdfast\r
            content-length: \(body.count + end.count)\r
            \r

            """
        for stranger in strangers { stranger.send(Array(head.utf8) + body) }
        for stranger in strangers { stranger.send(end) }
        return { withExtendedLifetime(strangers) {} }
    }

    /// Of a job that writes as fast as it can.
    private static let followers = StormFault("followers of a fast log", costs: .nothing) { place in
        let key = "storm-loud"
        _ = try place.declare(
            """
              \(key):
                shell: "while :; do seq 1 5000; sleep 0.05; done"
                logs: {to: file, size: 1M, count: 2}
            """)
        let followers = try place.cluster.hosts.flatMap { host in
            try (0..<3).map { _ in
                try ChildProcess(
                    [Programs.command, "logs", key, "-f"], output: "/dev/null",
                    environment: ["HOLDFAST_SOCKET=\(host.socket)"])
            }
        }
        return {
            for follower in followers { follower.kill() }
            try place.deleteKeys(beginningWith: key)
        }
    }

    /// Declared at once, whole or not at all, and deleted again.
    private static let manyJobs = StormFault("many jobs", costs: .nothing) { place in
        var chance = place.chance
        let prefix = "storm-load-"
        let count = Int.random(in: 100...2000, using: &chance)
        let lines = (0..<count).map {
            "  \(prefix)\($0): {command: [sleep, '1000'], start: on-demand}\n"
        }
        let result = try place.declare(lines.joined())
        let declared = result?.results.filter { $0.outcome == .created }.map(\.key) ?? []
        if let result, result.results.count != count {
            throw Trouble("of \(count) jobs the answer tells of \(result.results.count)")
        }
        return {
            try place.delete(declared, areThere: true)
            // Those of which nobody heard whether they were declared.
            try place.deleteKeys(beginningWith: prefix)
        }
    }

    private static let endlessLoops = StormFault("endless loops", costs: .nothing) { _ in
        let loops = try (0..<4).map { _ in
            try ChildProcess(["/bin/sh", "-c", "while :; do :; done"], output: "/dev/null")
        }
        return { for loop in loops { loop.kill() } }
    }
}

extension StormPlace {
    /// Declares the jobs of a file's text; `nil` when this host does not answer for some seconds.
    fileprivate func declare(_ text: String) throws -> ApplyResult? {
        let file = try JobsFile.read(text: "version: 1\njobs:\n" + text, file: "jobs.yaml")
        let jobs = file.jobs.map { ApplyRequest.Job(key: $0.key.text, job: JobDocument($0.spec)) }
        let request = Request("PUT", "jobs", limit: .seconds(10))
            .with(body: try JSON.encode(ApplyRequest(jobs: jobs)))
        let answer = try? self.host.api.send(request)
        return try answer.map { try JSON.decode(ApplyResult.self, from: $0) }
    }

    /// As far as that is possible at present: what stays is deleted by the next one.
    fileprivate func deleteKeys(beginningWith prefix: String) throws {
        let keys = (try? self.host.api.keys().keys.map(\.key)) ?? []
        try self.delete(keys.filter { $0.hasPrefix(prefix) }, areThere: false)
    }

    /// - Throws: `Trouble`, when one is missing that was said to be declared.
    fileprivate func delete(_ keys: [String], areThere: Bool) throws {
        let (api, width) = (self.host.api, 8)
        let end = Instant.now() + 60
        let missing = Crowd(width) { number in
            var missing: [String] = []
            for key in stride(from: number, to: keys.count, by: width).map({ keys[$0] })
            where Instant.now() < end {
                let request = Request("DELETE", "keys", "\(key)", limit: .seconds(5))
                do throws(APIFailure) {
                    _ = try api.send(request)
                } catch {
                    if error.status == 404 { missing.append(key) }
                }
            }
            return missing
        }.join().flatMap { $0 }
        guard !areThere || missing.isEmpty else {
            throw Trouble("\(missing.count) declared jobs are not there: \(missing.prefix(5))")
        }
    }
}
