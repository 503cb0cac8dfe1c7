package import HoldfastRunCore

/// A request that one host rehearse launches (G34).
package struct PrerequisiteQuery: Codable, Sendable {
    /// A step of a launch that would fail.
    package struct Problem: Codable, Hashable, Sendable {
        package var field: JobField
        package var obstacle: LaunchObstacle
        /// A sentence that may quote a job's command, but no file's contents.
        package var text: String
        /// Whether no run can succeed.
        package var isFatal = true
        /// The name of the managed directory, if the problem is with one.
        package var directory: String?

        package init(_ field: JobField, _ obstacle: LaunchObstacle, _ text: String) {
            self.field = field
            self.obstacle = obstacle
            self.text = String(decoding: text.utf8.prefix(Self.textBytes), as: UTF8.self)
        }

        private static let textBytes = 800

        /// Whether something does not exist, as `text` then says at its end.
        package var isAbsence: Bool { self.obstacle == .missing }
    }

    package struct Answer: Codable, Equatable, Sendable {
        /// The problems of each launch that was rehearsed, by its index in the query.
        package var verdicts: [Int: [Problem]] = [:]

        package init() {}
    }

    /// The option with which `holdfastd` answers the query on its standard input, as the calling user.
    package static let agentOption = "--rehearse"
    private static let maxCount = 64
    /// The number of bytes of launches at which a page is full.
    private static let fullBytes = 256 * 1024

    package let launches: [RehearsedLaunch]
    /// Whether a launch that has passed in the last minutes need not be rehearsed again.
    package var acceptsRecentPass = false

    package init(_ launches: [RehearsedLaunch]) { self.launches = launches }

    /// Creates a query with as many of the first launches as fit in one request to a host.
    package init(firstOf launches: ArraySlice<RehearsedLaunch>) {
        var bytes = 0
        self.launches = launches.prefix(Self.maxCount).prefix { launch in
            defer { bytes += launch.byteCount }
            return bytes < Self.fullBytes
        }.map(\.self)
    }
}
