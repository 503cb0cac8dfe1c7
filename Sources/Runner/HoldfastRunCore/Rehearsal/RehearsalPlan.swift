package import HoldfastCore

/// The instructions for rehearsing one launch, which take the place of its `RunnerPlan` (G34).
package struct RehearsalPlan: Sendable {
    /// A program that must be executable before anything of the job has run.
    package struct Program: Hashable, Sendable {
        /// What executes the program.
        package enum Use: UInt8, Codable, Sendable {
            /// The launch, as the job's command.
            case main = 1
            /// The runner, as a hook or a probe.
            case helper = 2
            /// The runner, as a hook with `user: root`.
            case rootHook = 3
            /// The job's shell, to which the host's rules for programs do not apply.
            case shell = 4
        }

        package var name: String
        package var use: Use

        package init(_ name: String, _ use: Use) {
            self.name = name
            self.use = use
        }
    }

    package var run: RunnerPlan
    /// The programs, of which only the first can be a hook of root.
    package var programs: [Program]

    package init(_ run: RunnerPlan, programs: [Program]) {
        self.run = run
        self.programs = programs
    }

    package var bytes: [UInt8] {
        var writer = ByteWriter()
        writer.write(self.run.bytes)
        writer.write(list: self.programs) {
            $0.write($1.name)
            $0.write($1.use.rawValue)
        }
        return writer.bytes
    }

    /// Decodes a plan.
    ///
    /// - Throws: `WireFormatError` unless `bytes` is exactly one plan.
    package init(bytes: [UInt8]) throws(WireFormatError) {
        var reader = ByteReader(bytes)
        self.run = try RunnerPlan(bytes: try reader.blob(limit: Limits.guardFrameBytes))
        self.programs = try reader.list(limit: 32) { (r) throws(WireFormatError) in
            Program(try r.text(limit: Limits.commandBytes), try r.tag())
        }
        try reader.finish()
    }
}
