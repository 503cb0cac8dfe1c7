package import HoldfastCore

/// The findings of the runner in rehearsing one launch (G34).
package struct RehearsalVerdict: Hashable, Sendable {
    package enum Step: UInt8, Sendable {
        case credentials = 1
        /// `index` counts the plan's directories.
        case managedDirectory = 2
        case environmentFile = 3
        case workingDirectory = 4
        /// `index` counts the plan's programs.
        case program = 5
        case container = 6
    }

    /// A step that would fail.
    package struct Finding: Hashable, Sendable {
        package var step: Step
        package var index: UInt8
        package var obstacle: LaunchObstacle
        /// A sentence that may name a path, but quotes no `env_file`.
        package var text: String

        package init(_ step: Step, _ index: Int = 0, _ failure: RunStepFailure) {
            self.step = step
            self.index = UInt8(clamping: index)
            self.obstacle = failure.obstacle
            self.text =
                RunDetails.truncated(failure.message)
                + (failure.lastLine.map { ": " + RunDetails.truncated($0) } ?? "")
        }
    }

    private static let findingLimit = 16

    /// The token of the launch.
    package var token: Token
    package var findings: [Finding]

    package init(token: Token, findings: [Finding]) {
        self.token = token
        self.findings = Array(findings.prefix(Self.findingLimit))
    }

    package var bytes: [UInt8] {
        var writer = ByteWriter()
        writer.write(self.token)
        writer.write(list: self.findings) {
            $0.write($1.step.rawValue)
            $0.write($1.index)
            $0.write($1.obstacle.rawValue)
            $0.write($1.text)
        }
        return writer.bytes
    }

    /// Returns the whole verdicts with which the output of a runner begins.
    package static func all(in output: [UInt8]) -> [Self] {
        var reader = ByteReader(output)
        var verdicts: [Self] = []
        while let verdict = try? Self(from: &reader) { verdicts.append(verdict) }
        return verdicts
    }

    private init(from reader: inout ByteReader) throws(WireFormatError) {
        self.token = try reader.integer()
        self.findings = try reader.list(limit: Self.findingLimit) { (r) throws(WireFormatError) in
            var finding = Finding(try r.tag(), Int(try r.byte()), RunStepFailure(""))
            finding.obstacle = try r.tag()
            finding.text = try r.text(limit: Limits.textBytes)
            return finding
        }
    }
}
