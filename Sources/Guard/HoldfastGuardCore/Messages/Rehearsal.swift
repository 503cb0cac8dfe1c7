package import HoldfastCore

/// Launches that `holdfast-run --rehearse` performs up to their exec, without changing anything (G34).
package struct Rehearsal: Hashable, Sendable {
    /// The guard's answer.
    package struct Report: Hashable, Sendable {
        package static let outputBytes = 96 * 1024

        package var number: UInt64
        /// The tokens of the launches that the guard would refuse.
        package var refused: [Token]
        /// The runner's verdicts on the other launches, which the guard does not interpret.
        ///
        /// A launch without a verdict may or may not work.
        package var output: [UInt8]

        package init(number: UInt64, refused: [Token] = [], output: [UInt8] = []) {
            self.number = number
            self.refused = refused
            self.output = output
        }
    }

    package static let launchLimit = 64
    package static let runnerOption = "--rehearse"

    /// The number by which the agent recognizes the report.
    package var number: UInt64
    /// Launches of one user, each with a token of its own.
    package var launches: [LaunchSpec]

    package init(number: UInt64, launches: [LaunchSpec]) {
        self.number = number
        self.launches = launches
    }

    /// Replaces each launch by what `allowed` returns for it, and returns the tokens of those that it drops.
    package mutating func restrict(by allowed: (LaunchSpec) -> LaunchSpec?) -> [Token] {
        var refused: [Token] = []
        self.launches = self.launches.compactMap { launch in
            let restricted = allowed(launch)
            if restricted == nil { refused.append(launch.name.token) }
            return restricted
        }
        return refused
    }
}

extension ByteWriter {
    mutating func rehearsal(_ rehearsal: Rehearsal) throws(GuardFrameError) {
        guard rehearsal.launches.count <= Rehearsal.launchLimit else { throw .tooLong(.frame) }
        self.write(rehearsal.number)
        self.write(UInt8(rehearsal.launches.count))
        for launch in rehearsal.launches { try self.launchSpec(launch) }
    }

    mutating func write(_ report: Rehearsal.Report) {
        self.write(report.number)
        self.write(list: report.refused) { $0.write($1) }
        self.write(report.output)
    }
}

extension ByteReader {
    mutating func rehearsal() throws -> Rehearsal {
        var rehearsal = Rehearsal(number: try self.integer(), launches: [])
        let count = try self.byte()
        guard count <= Rehearsal.launchLimit else { throw GuardFrameError.tooLong(.frame) }
        for _ in 0..<count { rehearsal.launches.append(try self.launchSpec()) }
        return rehearsal
    }

    mutating func rehearsalReport() throws(WireFormatError) -> Rehearsal.Report {
        Rehearsal.Report(
            number: try self.integer(),
            refused: try self.list(limit: Rehearsal.launchLimit) { (r) throws(WireFormatError) in
                try r.integer()
            },
            output: try self.blob(limit: Rehearsal.Report.outputBytes))
    }
}
