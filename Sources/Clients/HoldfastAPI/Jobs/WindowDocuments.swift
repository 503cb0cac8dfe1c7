/// The response to `POST /v1/window`.
package struct OpenedWindowDocument: Codable, Hashable, Sendable {
    /// Whether new jobs join the window.
    ///
    /// While a host has an earlier version, they are refused instead.
    package var holdsNewJobs: Bool

    package init(holdsNewJobs: Bool) { self.holdsNewJobs = holdsNewJobs }

    enum CodingKeys: String, CodingKey {
        case holdsNewJobs = "holds_new_jobs"
    }
}

/// The response to `DELETE /v1/window`.
package struct ClosedWindowDocument: Codable, Hashable, Sendable {
    /// Ticks of one job that will not run, or a tick whose run was cut short.
    package struct Ticks: Codable, Hashable, Sendable {
        /// The key of the job.
        package var key: String
        /// The first tick, in the job's time zone.
        package var tick: String
        /// The last tick, if there are several.
        package var through: String?
        /// The number of ticks.
        package var count: UInt32
        /// A human-readable sentence about the ticks, with the command that makes up for them.
        package var text: String

        package init(key: String, tick: String, through: String?, count: UInt32, text: String) {
            self.key = key
            self.tick = tick
            self.through = through
            self.count = count
            self.text = text
        }
    }

    /// The jobs that the window had paused or stopped.
    package var jobs: [String] = []
    /// The ticks that the window has cost.
    package var ticks: [Ticks] = []
    /// The jobs that stay paused, because a user has paused them by name.
    package var paused: [String] = []
    /// The jobs that stay stopped, because a user has stopped them by name.
    package var stopped: [String] = []

    package init() {}
}
