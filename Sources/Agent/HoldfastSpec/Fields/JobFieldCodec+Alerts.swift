internal import HoldfastCore
internal import HoldfastRecords

/// The codecs for a job's alert settings: `on_failure`, `on_recovery`, `alert_after` and `expect`.
extension JobFieldCodec {
    /// Returns the codec for an alert hook, whose value is a list of arguments or a shell script.
    static func alertHook(
        _ field: JobField, _ path: WritableKeyPath<AlertHooks, [String]>
    ) -> Self {
        Self(
            read: { node, job, diagnostics in
                job.spec.alertHooks[keyPath: path] =
                    diagnostics.parseCommand(
                        node, of: field.rawValue, atMost: Limits.hookArgumentCount) ?? []
            },
            write: { spec, _ in
                let command = spec.alertHooks[keyPath: path]
                return command.isEmpty ? nil : .command(command)
            }, expandsInstance: true, overrides: [field])
    }

    static var alertAfter: Self {
        Self(
            read: { node, job, diagnostics in
                let count = diagnostics.parseInteger(
                    node, of: "alert_after", in: 1...Int64(Limits.alertFailureCount))
                job.spec.alertHooks.failureCount = UInt32(count ?? 1)
            },
            write: { spec, _ in
                spec.alertHooks.failureCount > 1 ? .plain("\(spec.alertHooks.failureCount)") : nil
            })
    }

    /// The codec for `expect`.
    ///
    /// The value is `{every: 26h}` or just the duration.
    static var expect: Self {
        Self(
            read: { node, job, diagnostics in
                var durationNode = node
                if case .mapping = node.content {
                    let table = YAMLFieldTable(node, of: "expect", known: ["every"], &diagnostics)
                    guard let every = table["every"] else {
                        return diagnostics.report(node.position, "'expect' requires 'every'")
                    }
                    durationNode = every
                }
                job.spec.alertHooks.expectedEvery =
                    diagnostics.parseDuration(
                        durationNode, of: "every", in: .seconds(1)...Limits.jobDuration)?.value
            },
            write: { spec, _ in
                spec.alertHooks.expectedEvery.map {
                    .mapping([("every", .plain(DurationFormat.format($0)))])
                }
            }, shorthandKey: "every")
    }
}
