package import HoldfastCore
package import HoldfastRecords

extension JobsFile {
    /// Serializes jobs as a jobs file that parses back to the same jobs.
    ///
    /// Default values are omitted. A jobs file cannot define a job whose key looks like a template
    /// (see `isTemplate`).
    package static func serialize(_ jobs: [(key: Key, spec: JobSpec)]) -> String {
        var root: [(String, YAMLNode)] = [("version", .plain("1"))]
        for (key, spec) in jobs where spec.kind == .clusterAlerts && key == ClusterAlerts.key {
            root.append(
                ("cluster_alerts", spec.yaml(includeDefaults: false).flattening(.clusterAlerts)))
        }
        for (name, isQueue) in [("jobs", false), ("queues", true)] {
            let blocks = jobs.filter {
                ($0.spec.kind == .queue) == isQueue && $0.spec.kind != .clusterAlerts
            }
            .map { ($0.key.text, $0.spec.yaml(includeDefaults: false).flattening(.queue)) }
            if !blocks.isEmpty || (jobs.isEmpty && !isQueue) {
                root.append((name, .mapping(blocks)))
            }
        }
        return YAMLWriter.write(.mapping(root))
    }

    /// Serializes the fields of one job or queue, as they appear under its name in a jobs file.
    package static func serializeFields(of spec: JobSpec) -> String {
        YAMLWriter.write(spec.yaml(includeDefaults: false).flattening(.queue))
    }

    /// Returns whether a jobs file treats `key` as a template.
    ///
    /// That is the case if the key's only `@` is its last character.
    package static func isTemplate(_ key: Key) -> Bool {
        JobTemplateSyntax.split(key.text)?.instance.isEmpty ?? false
    }
}
