/// The current state of a live run, which replaces any earlier state.
package struct RunStatus: Hashable, Sendable {
    /// The PID of the job's main process.
    package var processID: Int32
    /// Whether the run has become ready.
    ///
    /// A ready run stays ready until it ends.
    package var isReady: Bool
    /// The job's latest `STATUS=` text (sd_notify(3)), of at most `Limits.runMessageBytes`.
    ///
    /// The job chooses the text, so only users who may read its logs may see it.
    package var text: String?
    /// Why the run has failed although it continues, which every user may read (G32).
    ///
    /// Only the guard sets it, so `ByteCodec.runStatus` omits it.
    package var failure: String?

    package init(processID: Int32, isReady: Bool, text: String? = nil, failure: String? = nil) {
        self.failure = failure
        self.processID = processID
        self.isReady = isReady
        self.text = text
    }
}

extension ByteCodec<RunStatus> {
    package static let runStatus = Self { writer, status in
        writer.write(status.processID)
        writer.write(status.isReady)
        writer.write(status.text) { $0.write($1) }
    } read: { (r) throws(WireFormatError) in
        RunStatus(
            processID: try r.integer(in: 1...Int32.max), isReady: try r.bool(),
            text: try r.runMessage())
    }
}
