package import HoldfastAPI
package import HoldfastCore
internal import HoldfastJSON
package import HoldfastRecords

/// The `depends_on` relation of the jobs that are being applied, and of the jobs that they reach.
///
/// The caller looks up each key in `unresolvedKeys` and passes the result to `resolve`, until none
/// remain. A key that was not looked up causes no problem.
package struct DependencyGraph: Sendable {
    /// The facts about a job that determine whether others can depend on it.
    package struct Vertex: Sendable {
        package fileprivate(set) var dependencies: [Key] = []
        /// Whether the job has a schedule, or `nil` if that is unknown.
        fileprivate var isScheduled: Bool?
        /// The job that `hosts.with` names.
        fileprivate var companion: Key?
        /// Whether the job follows its scheduled dependency, and nothing says which one.
        fileprivate var needsSingleCompanion = false
        /// Why no job can depend on this key, and what to do, or `nil` if jobs can.
        fileprivate var objection: (reason: String, remedy: String)?

        /// A key that is not a job.
        package static let missing = Self(
            objection: ("does not exist", "define that job, or remove it from 'depends_on'"))

        /// A job that needs no further checks.
        package static let leaf = Self(objection: nil)

        fileprivate static let clusterAlerts = Self(
            objection: ("is not a job", "remove it from 'depends_on'"))

        private init(objection: (reason: String, remedy: String)?) { self.objection = objection }

        private init(dependencies: [Key], isQueue: Bool) {
            self.dependencies = dependencies
            guard isQueue else { return }
            self.objection = (
                "is a queue", "a queue is never ready or finished, so remove it from 'depends_on'"
            )
        }

        package init(_ spec: JobSpec) {
            self.init(
                dependencies: spec.dependencies, isQueue: spec.kind == .queue)
            self.isScheduled = spec.kind == .scheduled
            if case .job(let key) = spec.placement.companion { self.companion = key }
            self.needsSingleCompanion =
                spec.mayFollowDependency && self.companion == nil
                && spec.placement.requiredHosts.count != 1
        }

        /// Reads the facts from a definition, which may be redacted.
        package init(_ document: JobDocument) {
            var keys: [Key] = []
            if case .array(let items)? = document.fields[JobField.dependsOn.rawValue] {
                for case .string(let name) in items { keys += (try? [Key(name)]) ?? [] }
            }
            self.init(
                dependencies: keys, isQueue: document.fields[JobField.queue.rawValue] != nil)
            self.isScheduled = document.fields[JobField.schedule.rawValue] != nil
        }
    }

    /// A reason why a job cannot be applied.
    package struct Problem: Equatable, Sendable {
        package var key: Key
        package var reason: String
        package var remedy: String
    }

    /// The maximum number of jobs that the description of a cycle names.
    private static let shownCycleLength = 20

    /// The jobs that are being applied, in their original order.
    private let roots: [Key]
    private var vertices: [Key: Vertex] = [:]
    /// The dependencies that are not among the applied jobs and were not looked up yet.
    package private(set) var unresolvedKeys: Set<Key> = []

    package init(_ jobs: [(Key, JobSpec)]) {
        self.roots = jobs.map(\.0)
        for (key, spec) in jobs { self.resolve(key, as: Vertex(spec)) }
    }

    package mutating func resolve(_ key: Key, as vertex: Vertex) {
        self.vertices[key] = vertex
        self.unresolvedKeys.remove(key)
        for other in vertex.dependencies where self.vertices[other] == nil {
            self.unresolvedKeys.insert(other)
        }
    }

    /// The dependencies of the applied jobs that can never be met, and the first cycle.
    package var problems: [Problem] {
        var problems: [Problem] = []
        for key in self.roots {
            for other in self.vertices[key]?.dependencies ?? [] {
                let vertex = other == ClusterAlerts.key ? .clusterAlerts : self.vertices[other]
                guard let (reason, remedy) = vertex?.objection else { continue }
                problems.append(
                    Problem(
                        key: key,
                        reason: "\(quoted(key.text)) depends on \(quoted(other.text)), which "
                            + reason, remedy: remedy))
            }
            if let other = self.vertices[key]?.companion, self.vertices[other]?.isScheduled == false
            {
                problems.append(
                    Problem(
                        key: key,
                        reason:
                            "\(quoted(key.text)) runs with \(quoted(other.text)), which has no schedule",
                        remedy: "remove 'with', and give both jobs the same 'hosts.require' instead"
                    ))
            }
        }
        return problems + (self.firstCycle.map { [$0] } ?? [])
    }

    /// The applied jobs that could follow any of several scheduled dependencies (C17).
    ///
    /// Such a job is only accepted if an earlier release has stored it in the same form.
    package var ambiguousChains: [Problem] {
        self.roots.compactMap { key in
            guard let vertex = self.vertices[key], vertex.needsSingleCompanion else { return nil }
            let scheduled = vertex.dependencies.filter { self.vertices[$0]?.isScheduled == true }
            guard scheduled.count > 1 else { return nil }
            return Problem(
                key: key,
                reason: "\(quoted(key.text)) runs on the host of its scheduled dependency, but "
                    + "\(quoted(scheduled[0].text)) and \(quoted(scheduled[1].text)) can run on different hosts",
                remedy:
                    "choose one with 'hosts: {with: \(scheduled[0].text)}', or write 'with: none' "
                    + "if the job needs none of their files")
        }
    }

    /// Searches depth first, without recursion, because a chain can have 100,000 jobs.
    private var firstCycle: Problem? {
        var finished: Set<Key> = []
        for root in self.roots where !finished.contains(root) {
            var path = [(key: root, next: 0)]
            var visited: Set = [root]
            while let (key, next) = path.last {
                let dependencies = self.vertices[key]?.dependencies ?? []
                guard next < dependencies.count else {
                    finished.insert(path.removeLast().key)
                    continue
                }
                path[path.count - 1].next += 1
                let other = dependencies[next]
                guard !finished.contains(other) else { continue }
                guard visited.insert(other).inserted else {
                    return self.problem(path.map(\.key).drop { $0 != other }, from: root)
                }
                path.append((other, 0))
            }
        }
        return nil
    }

    /// Describes a cycle, beginning at one of the applied jobs if it contains any.
    private func problem(_ cycle: ArraySlice<Key>, from root: Key) -> Problem {
        let applied = Set(self.roots)
        let first = cycle.firstIndex(where: applied.contains)
        let start = first ?? cycle.startIndex
        let names = (cycle[start...] + cycle[..<start]).map { quoted($0.text) }
        let shown =
            names.prefix(Self.shownCycleLength) + (names.count > Self.shownCycleLength ? ["…"] : [])
        return Problem(
            key: first.map { cycle[$0] } ?? root,
            reason: "'depends_on' forms a cycle: " + (shown + [names[0]]).joined(separator: " -> "),
            remedy: "remove one of these dependencies")
    }
}
