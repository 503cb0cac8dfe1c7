public import HoldfastAPI

extension HoldfastClient {
    /// Streams the output of a job from all hosts that ran it.
    ///
    ///     for try await part in try await holdfast.logs(of: "billing", lines: 20) {
    ///         print(String(decoding: part.bytes, as: UTF8.self), terminator: "")
    ///     }
    ///
    /// - Parameters:
    ///   - key: The key of the job.
    ///   - lines: The number of lines to read from the end, up to 100,000. `nil` reads 100 lines,
    ///     or all lines if `runs` or `time` is given.
    ///   - follow: Whether to keep streaming new output.
    ///   - host: The host whose output to read. `nil` reads the output of all hosts.
    ///   - runs: The fencing tokens of the runs to read. `nil` reads all runs.
    ///   - time: The earliest time to include, in RFC 3339 format.
    ///   - timestamps: Whether each line starts with an RFC 3339 timestamp and a space.
    ///   - untilExit: Whether to keep streaming until the last of `runs` has exited.
    /// - Returns: A sequence that can be iterated once. A part may end in the middle of a line. A
    ///   part whose `missing` field is set reports a host whose output is unavailable.
    /// - Throws: ``HoldfastError/Code/notFound`` if the job does not exist;
    ///   ``HoldfastError/Code/conflict`` if `host` is not a member;
    ///   ``HoldfastError/Code/invalidRequest`` if an argument is invalid.
    public func logs(
        of key: String, lines: Int? = nil, follow: Bool = false, host: String? = nil,
        runs: ClosedRange<FencingToken>? = nil, from time: String? = nil, timestamps: Bool = false,
        untilExit: Bool = false
    ) async throws(HoldfastError) -> Updates<LogDocument> {
        func request<Response>(_ endpoint: Endpoint<Void, Response>) -> EndpointRequest<Response> {
            EndpointRequest(endpoint, key).with(.lines, lines).with(.followLogs, follow)
                .with(.logHost, text: host).with(.run, runs?.lowerBound.rawValue)
                .with(.throughRun, runs?.upperBound.rawValue).with(.logsFrom, text: time)
                .with(.timestamps, timestamps).with(.wholeRun, untilExit)
        }
        do throws(HoldfastError) {
            return Updates(LogFrameReader(response: try await self.openStream(request(.logFrames))))
        } catch  where error.code == .invalidRequest {
            // An agent that has yet to be upgraded has no frames.
            return try await self.stream(request(.logParts))
        }
    }
}

/// Reads the parts of a log, each of which is a header line and the bytes that it announces.
private struct LogFrameReader: UpdateReader {
    var response: HTTPResponseBodyReader

    mutating func read() async throws(HoldfastError) -> LogDocument? {
        guard let line = try await self.response.nextLine() else { return nil }
        let header: LogFrameHeader = try self.response.decode(line) { $0 }
        return header.part(with: try await self.response.nextBytes(header.length))
    }

    var endError: HoldfastError? { nil }
    func close() { self.response.exchange.close() }
}
