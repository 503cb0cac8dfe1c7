internal import HoldfastCore
internal import HoldfastRecords

/// The codec for `logs`, such as `{to: file, size: 10M, count: 5}`.
extension JobFieldCodec {
    static var logs: Self { Self(read: Self.readLogs, write: Self.writeLogs) }

    private static func readLogs(
        _ node: YAMLNode, _ job: inout JobParser, _ diagnostics: inout DiagnosticCollector
    ) {
        let logs = YAMLFieldTable(node, of: "logs", known: ["to", "size", "count"], &diagnostics)
        let targets = LogPolicy.Target.allCases.map { ($0.rawValue, $0) }
        if let node = logs["to"],
            let target = diagnostics.parseChoice(node, of: "to", among: targets)
        {
            job.spec.logs.target = target
        }
        if let node = logs["size"],
            let size = diagnostics.parseSize(node, of: "size", in: LogPolicy.fileByteRange)
        {
            job.spec.logs.fileBytes = size
        }
        if let node = logs["count"],
            let count = diagnostics.parseInteger(node, of: "count", in: 1...100)
        {
            job.spec.logs.fileCount = UInt32(count)
        }
    }

    private static func writeLogs(_ spec: JobSpec, includeDefaults: Bool) -> YAMLNode? {
        guard includeDefaults || spec.logs != LogPolicy() else { return nil }
        return .mapping([
            ("to", .plain(spec.logs.target.rawValue)),
            ("size", .plain(ByteSizeFormat.format(spec.logs.fileBytes))),
            ("count", .plain("\(spec.logs.fileCount)")),
        ])
    }
}

extension LogPolicy {
    /// The allowed sizes of a log file, in bytes.
    ///
    /// A smaller file would be rotated constantly.
    static let fileByteRange: ClosedRange<UInt64> = (4 << 10)...(1 << 40)
}
