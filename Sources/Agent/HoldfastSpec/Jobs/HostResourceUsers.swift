internal import HoldfastCore
internal import HoldfastRecords

/// An index of the runtime directories and numbers that jobs would share if they met on a host.
struct HostResourceUsers {
    private struct User {
        var key: Key
        /// The only hosts that may run the job, or an empty list for any.
        var hosts: [String]
    }

    private enum Resource: Hashable {
        case directory(String)
        case parentOfDirectory(String)
        case number(IDSequenceName, pool: Key)
    }

    private var users: [Resource: [User]] = [:]

    init(_ jobs: [(Key, JobSpec)]) {
        for (key, spec) in jobs where spec.usesHostResource {
            var resources = spec.plan[.runtime].flatMap { name in
                [.directory(name)] + Self.parents(of: name).map(Resource.parentOfDirectory)
            }
            resources += Self.number(of: key, spec).map { [$0] } ?? []
            let user = User(key: key, hosts: spec.placement.requiredHosts)
            for resource in resources { self.users[resource, default: []].append(user) }
        }
    }

    /// Returns the hazard of a job that shares something with another one.
    func conflict(of key: Key, _ spec: JobSpec) -> JobHazard? {
        guard spec.usesHostResource else { return nil }
        let hosts = spec.placement.requiredHosts
        func rival(for resource: Resource) -> Key? {
            self.users[resource]?.first {
                $0.key != key
                    && (hosts.isEmpty || $0.hosts.isEmpty
                        || $0.hosts.contains(where: hosts.contains))
            }?.key
        }
        for name in spec.plan[.runtime] {
            let overlapping =
                ([name] + Self.parents(of: name)).map(Resource.directory) + [
                    .parentOfDirectory(name)
                ]
            guard let other = overlapping.lazy.compactMap(rival).first else { continue }
            let isSibling = key.template != nil && key.template == other.template
            return JobHazard(
                key: key, field: .runtimeDirectory,
                problem: "it shares the 'runtime_directory' \(quoted(name)) with "
                    + "\(quoted(other.text)), so a start of one deletes files of the other",
                remedy: isSibling ? "put '%i' into the name" : "give each job its own")
        }
        guard let sequence = spec.number?.sequence,
            let other = Self.number(of: key, spec).flatMap(rival)
        else { return nil }
        return JobHazard(
            key: key, field: .number,
            problem: "it gets the same number from '\(sequence)' as \(quoted(other.text)) if both "
                + "run on one host", remedy: Self.remedy(forSharedNumberOf: sequence))
    }

    static func remedy(forSharedNumberOf sequence: IDSequenceName) -> String {
        "for a number per job, remove 'number' and start the command with 'holdfast lock "
            + "ids/\(shell: sequence) -n \(shell: Limits.lockPermitCount) --number --'"
    }

    private static func number(of key: Key, _ spec: JobSpec) -> Resource? {
        guard let sequence = spec.number?.sequence, let pool = key.template else { return nil }
        return .number(sequence, pool: pool)
    }

    private static func parents(of name: String) -> [String] {
        name.indices.filter { name[$0] == "/" }.map { String(name[..<$0]) }
    }
}
