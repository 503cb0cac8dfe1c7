package import HoldfastCore
internal import HoldfastJSON

/// The parameters of a request for the output of a job.
package struct LogQuery: Hashable, Sendable {
    /// A value for `lines` that selects the entire log.
    package static let allLines = Int(Int32.max)

    /// The number of lines to return from the end of the filtered output.
    package var lines: Int
    package var follow: Bool
    /// The host whose output to return, or `nil` for all hosts.
    package var host: HostName?
    package var filter: JobLogReadOptions

    package init(
        lines: Int, follow: Bool = false, host: HostName? = nil,
        filter: JobLogReadOptions = JobLogReadOptions()
    ) {
        self.lines = lines
        self.follow = follow
        self.host = host
        self.filter = filter
    }
}

/// An element in the stream of a job's output.
package enum LogStreamEvent: Hashable, Sendable {
    /// A chunk of output from one run, which may end in the middle of a line.
    ///
    /// `run` is 0 if the run is unknown.
    case output([UInt8], host: HostName, run: Token)
    /// The output stored on a host is unavailable for the given reason.
    case missing(HostName, why: String)

    /// The bytes that the job wrote.
    ///
    /// The array is empty for a `missing` event.
    package var bytes: [UInt8] {
        if case .output(let bytes, _, _) = self { bytes } else { [] }
    }
}

/// One line of the response to `GET /v1/keys/KEY/logs?parts`.
public struct LogDocument: Codable, Hashable, Sendable {
    /// The notice that is shown in place of earlier output of a run that is no longer available.
    package static let truncationNotice = Array(
        "[holdfast: earlier output was rotated out, moved or deleted]\n".utf8)

    /// The host that stores the output.
    public var host: String
    /// The fencing token of the run, if known.
    public var run: UInt64?
    /// The output of the run, in Base64.
    public var base64: String? {
        get { self.output.map(Base64.encode) }
        set { self.output = newValue.flatMap(Base64.decode) }
    }
    /// The reason why the output stored on `host` is unavailable.
    public var missing: String?
    private var output: [UInt8]?

    private enum CodingKeys: CodingKey { case host, run, base64, missing }

    /// Decodes a line of the response.
    ///
    /// - Throws: Any error of `decoder`.
    public init(from decoder: any Decoder) throws {
        let container = try decoder.container(keyedBy: CodingKeys.self)
        self.host = try container.decode(String.self, forKey: .host)
        self.run = try container.decodeIfPresent(UInt64.self, forKey: .run)
        self.base64 = try container.decodeIfPresent(String.self, forKey: .base64)
        self.missing = try container.decodeIfPresent(String.self, forKey: .missing)
    }

    /// Encodes a line of the response.
    ///
    /// - Throws: Any error of `encoder`.
    public func encode(to encoder: any Encoder) throws {
        var container = encoder.container(keyedBy: CodingKeys.self)
        try container.encode(self.host, forKey: .host)
        try container.encodeIfPresent(self.run, forKey: .run)
        try container.encodeIfPresent(self.base64, forKey: .base64)
        try container.encodeIfPresent(self.missing, forKey: .missing)
    }

    package init(_ event: LogStreamEvent) {
        switch event {
        case .output(let bytes, let host, let run):
            self.host = host.text
            self.run = run > 0 ? run : nil
            self.output = bytes
        case .missing(let host, let why):
            self.host = host.text
            self.missing = why
        }
    }

    fileprivate init(host: String, run: UInt64?, missing: String?, output: [UInt8]) {
        (self.host, self.run, self.missing) = (host, run, missing)
        self.output = missing == nil ? output : nil
    }

    /// The decoded output, which is empty if the output is unavailable.
    public var bytes: [UInt8] { self.output ?? [] }
}

/// The line that precedes each part of the response to `GET /v1/keys/KEY/logs?frames`.
package struct LogFrameHeader: Codable, Sendable {
    private var host: String
    private var run: UInt64?
    private var missing: String?
    /// The number of bytes of output that follow the line.
    package private(set) var length: Int

    package init(_ part: LogDocument) {
        (self.host, self.run, self.missing) = (part.host, part.run, part.missing)
        self.length = part.bytes.count
    }

    package func part(with output: [UInt8]) -> LogDocument {
        LogDocument(host: self.host, run: self.run, missing: self.missing, output: output)
    }
}

/// Formats a log stream as plain text, with a separator line between runs.
package struct LogTextFormatter {
    private var run: Token?
    private var isAtLineStart = true

    /// Creates a formatter that puts a heading between runs, and optionally before the first.
    package init(namesFirstRun: Bool = false) { self.run = namesFirstRun ? 0 : nil }

    package mutating func bytes(of event: LogStreamEvent) -> [UInt8] {
        var bytes = event.bytes
        let start = self.isAtLineStart ? "" : "\n"
        switch event {
        case .output(_, _, run: 0): break
        case .output(_, let host, let run):
            if (self.run ?? run) != run {
                bytes = Array("\(start)==> run \(run) on \(host) <==\n".utf8) + bytes
            }
            self.run = run
        case .missing(_, let why): bytes = Array("\(start)[holdfast: \(why)]\n".utf8)
        }
        self.isAtLineStart = bytes.last == 0x0A
        return bytes
    }
}
