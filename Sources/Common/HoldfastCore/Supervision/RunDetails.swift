/// The facts about a finished run, in addition to its exit status and cause.
package struct RunDetails: Hashable, Sendable {
    /// The user and system CPU time of all processes of the run, if it is known.
    package var cpuMilliseconds: UInt64?
    /// The peak memory use of the run, if it is known.
    package var peakMemoryBytes: UInt64?
    /// The explanation of the cause, such as "the HTTP probe returned status 503".
    ///
    /// Every user can read it, so it never quotes a command, a variable's value or the job's output.
    package var message: String?
    /// The last line of output of the probe or hook that failed.
    ///
    /// Only users who may read the job's logs may see it.
    package var lastLine: String?
    /// The number of orphaned processes that were stopped after the main process exited by itself.
    package var orphanCount: UInt32
    /// Whether the run was killed because it outlived its grace period.
    package var wasKilledAfterGrace = false
    /// Whether the usual meaning of the exit code is reversed, by `success_codes` or by a refused program.
    ///
    /// A code other than 0 is then a success, and 0 is a failure.
    package var isExitCodeOverridden = false
    /// Whether the run ended within its grace period after a signal that an operator requested.
    package var followsSignal = false
    /// What kept the job's command, or one of its hooks or probes, from being executed.
    package var launchFailure: LaunchFailureCause?
    /// Whether the guard killed a process during the run because it could not tell whose it was (G6).
    package var wasUntaggedProcessKilled = false

    package init(
        orphanCount: UInt32 = 0, message: String? = nil, lastLine: String? = nil,
        launchFailure: LaunchFailureCause? = nil
    ) {
        self.launchFailure = launchFailure
        self.orphanCount = orphanCount
        self.message = message
        self.lastLine = lastLine
    }

    /// Shortens a text to `Limits.runMessageBytes`, at a character boundary.
    package static func truncated(_ text: String) -> String {
        guard text.utf8.count > Limits.runMessageBytes else { return text }
        var bytes = Array(text.utf8.prefix(Limits.runMessageBytes - "…".utf8.count + 1))
        while let last = bytes.popLast(), last & 0xC0 == 0x80 {}
        return String(decoding: bytes, as: UTF8.self) + "…"
    }
}

extension Limits {
    /// The maximum size of each text that describes a run.
    package static let runMessageBytes = 300
}

extension ByteWriter {
    /// Writes a varint of flags, followed by the values that are present.
    package mutating func write(_ details: RunDetails) {
        let flags = [
            details.cpuMilliseconds != nil, details.peakMemoryBytes != nil, details.message != nil,
            details.lastLine != nil, details.orphanCount > 0, details.wasKilledAfterGrace,
            details.isExitCodeOverridden, details.followsSignal, details.launchFailure != nil,
            details.wasUntaggedProcessKilled,
        ]
        self.writeVarint(flags.reversed().reduce(UInt64(0)) { $0 << 1 | ($1 ? 1 : 0) })
        if let time = details.cpuMilliseconds { self.writeVarint(time) }
        if let size = details.peakMemoryBytes { self.writeVarint(size) }
        if let text = details.message { self.write(RunDetails.truncated(text)) }
        if let text = details.lastLine { self.write(RunDetails.truncated(text)) }
        if details.orphanCount > 0 { self.writeVarint(UInt64(details.orphanCount)) }
        if let cause = details.launchFailure { self.write(cause.rawValue) }
    }
}

extension ByteReader {
    /// Reads the details of a run.
    ///
    /// - Throws: `WireFormatError` if they are malformed or too large.
    package mutating func runDetails() throws(WireFormatError) -> RunDetails {
        let flags = try self.varint()
        guard flags < 1 << 10 else { throw .unknown }
        func has(_ bit: UInt8) -> Bool { flags >> bit & 1 == 1 }
        var details = RunDetails()
        if has(0) { details.cpuMilliseconds = try self.varint() }
        if has(1) { details.peakMemoryBytes = try self.varint() }
        if has(2) { details.message = try self.text(limit: Limits.runMessageBytes) }
        if has(3) { details.lastLine = try self.text(limit: Limits.runMessageBytes) }
        if has(4) {
            guard let count = UInt32(exactly: try self.varint()), count > 0 else { throw .unknown }
            details.orphanCount = count
        }
        details.wasKilledAfterGrace = has(5)
        details.isExitCodeOverridden = has(6)
        details.followsSignal = has(7)
        if has(8) { details.launchFailure = try self.tag(LaunchFailureCause.self) }
        details.wasUntaggedProcessKilled = has(9)
        return details
    }

    /// Reads an optional text of at most `Limits.runMessageBytes`.
    ///
    /// - Throws: `WireFormatError` if it is malformed or too large.
    package mutating func runMessage() throws(WireFormatError) -> String? {
        try self.optional { (r) throws(WireFormatError) in try r.text(limit: Limits.runMessageBytes)
        }
    }
}
