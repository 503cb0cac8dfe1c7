package import HoldfastCore
package import HoldfastRecords

extension JobsFile {
    /// Writes jobs as a jobs file, which reads back as the same jobs.
    ///
    /// Default values are left out. A key that a jobs file takes for a template can't be declared
    /// in one; see `isTemplate`.
    package static func write(_ jobs: [(key: Key, spec: JobSpec)]) -> String {
        var root: [(String, YAMLNode)] = [("version", .word("1"))]
        for (name, isQueue) in [("jobs", false), ("queues", true)] {
            let blocks = jobs.filter { ($0.spec.queue != nil) == isQueue }.map {
                ($0.key.text, $0.spec.document(isComplete: false).jobAsQueue)
            }
            if !blocks.isEmpty || jobs.isEmpty && !isQueue { root.append((name, .mapping(blocks))) }
        }
        return YAMLWriter.write(.mapping(root))
    }

    /// Whether `key` names a template in a jobs file, because its only `@` is at its end.
    package static func isTemplate(_ key: Key) -> Bool {
        Template.name(of: key.text)?.instance.isEmpty ?? false
    }
}
