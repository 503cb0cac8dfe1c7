internal import Holdfast
internal import HoldfastAPI
internal import HoldfastCore

/// The part of a job's output that a command reads.
struct LogSelection: Sendable {
    /// The number of lines from the end, or `nil` for all lines that a restrictive filter selects.
    var lines: Int?
    var follow = false
    /// The host whose output to read, or `nil` for all hosts.
    var host: HostName?
    var filter = JobLogReadOptions()

    /// Calls `receive` with each part of the output of the job `key` as it arrives.
    func read(
        _ key: Key, with client: HoldfastClient,
        _ receive: @escaping @Sendable (LogDocument) -> Void
    ) throws(APIFailure) {
        let (first, last) = (self.filter.runs.lowerBound, self.filter.runs.upperBound)
        let runs = FencingToken(rawValue: first)...FencingToken(rawValue: last)
        try client.run {
            try await $0.logs(
                of: key.text, lines: self.lines, follow: self.follow, host: self.host?.text,
                runs: self.filter.runs == JobLogReadOptions().runs ? nil : runs,
                from: self.filter.since.map(Timestamp.format),
                timestamps: self.filter.hasTimestamps, untilExit: self.filter.followsUntilExit
            ).forEach(receive)
        }
    }
}
