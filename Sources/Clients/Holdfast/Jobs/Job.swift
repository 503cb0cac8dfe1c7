public import HoldfastAPI
internal import HoldfastCore
internal import HoldfastJSON

/// The definition of a job: a command and the policies for running it.
///
/// Omitted settings have the same defaults as in a jobs file.
///
/// It has the most common fields. For all others, create a `JobDocument` from JSON, and pass it to
/// ``HoldfastClient/apply(_:prune:options:)``.
public struct Job: Hashable, Sendable {
    /// The policy for restarting a job after it exits.
    public enum Restart: String, Hashable, Sendable {
        /// Restarts the job unless it exits with status 0.
        case onFailure = "on-failure"
        /// Restarts the job after every exit.
        case always
        /// Restarts the job only after its host was lost or shut down, and not after an exit.
        case onHostLoss = "on-host-loss"
        /// Never restarts the job.
        case never
    }

    /// The action that the guard takes on a job when its host loses the quorum and the lease
    /// deadline passes.
    public enum QuorumLoss: String, Hashable, Sendable {
        /// Freezes the job, and resumes it if the quorum returns in time.
        case freeze
        /// Asks the job to stop before the deadline, and kills it at the deadline.
        case stop
        /// Kills the job at the deadline.
        case kill
    }

    /// The program and its arguments, which are not interpreted by a shell.
    ///
    /// A program name without a slash is looked up in the `PATH` of the host that runs the job.
    public var command: [String]
    /// The environment variables to set for the job.
    public var environment: [String: String]
    /// The working directory of the job.
    public var directory: String?
    /// The user that the job runs as, given as a name or a numeric ID.
    public var user: String?
    /// The group that the job runs as.
    public var group: String?
    /// The labels that a host must have to run the job.
    public var requiredLabels: [String: String]
    /// The labels that make a host preferred for running the job.
    public var preferredLabels: [String: String]
    /// The policy for restarting the job after it exits.
    public var restart: Restart
    /// Whether the job stays stopped until the first `whereis` call requests it.
    public var startsOnDemand: Bool
    /// The action to take when the job's host loses the quorum.
    ///
    /// `nil` selects the default.
    public var onQuorumLoss: QuorumLoss?
    /// How long the job may take to exit after it is asked to stop.
    ///
    /// `nil` selects the default.
    public var stopGrace: Duration?

    /// Creates a job definition.
    ///
    /// - Parameters:
    ///   - command: The program and its arguments, which are not interpreted by a shell.
    ///   - environment: The environment variables to set for the job.
    ///   - directory: The working directory of the job.
    ///   - user: The user that the job runs as, given as a name or a numeric ID.
    ///   - group: The group that the job runs as.
    ///   - requiredLabels: The labels that a host must have to run the job.
    ///   - preferredLabels: The labels that make a host preferred for running the job.
    ///   - restart: The policy for restarting the job after it exits.
    ///   - startsOnDemand: Whether the job stays stopped until the first `whereis` call requests
    ///     it.
    ///   - onQuorumLoss: The action to take when the job's host loses the quorum.
    ///   - stopGrace: How long the job may take to exit after it is asked to stop.
    public init(
        command: [String], environment: [String: String] = [:], directory: String? = nil,
        user: String? = nil, group: String? = nil, requiredLabels: [String: String] = [:],
        preferredLabels: [String: String] = [:], restart: Restart = .onFailure,
        startsOnDemand: Bool = false, onQuorumLoss: QuorumLoss? = nil, stopGrace: Duration? = nil
    ) {
        self.command = command
        self.environment = environment
        self.directory = directory
        self.user = user
        self.group = group
        self.requiredLabels = requiredLabels
        self.preferredLabels = preferredLabels
        self.restart = restart
        self.startsOnDemand = startsOnDemand
        self.onQuorumLoss = onQuorumLoss
        self.stopGrace = stopGrace
    }

    /// The definition in the form of a jobs file, for ``HoldfastClient/apply(_:prune:options:)``.
    public var document: JobDocument { JobDocument(fields: self.fields) }

    private var fields: JSON {
        let labels = JSON.object(omittingNil: [
            "require": Self.stringMap(self.requiredLabels),
            "prefer": Self.stringMap(self.preferredLabels),
        ])
        let fields: [String: JSON?] = [
            "command": .array(self.command.map { .string($0) }),
            "env": Self.stringMap(self.environment),
            "directory": self.directory.map { .string($0) },
            "user": self.user.map { .string($0) },
            "group": self.group.map { .string($0) },
            "hosts": labels == .object([]) ? nil : labels,
            "start": self.startsOnDemand ? .string("on-demand") : nil,
            "restart": .string(self.restart.rawValue),
            "on_quorum_loss": self.onQuorumLoss.map { .string($0.rawValue) },
            "stop": self.stopGrace.map {
                .object(omittingNil: ["grace": .string(DurationFormat.format($0))])
            },
        ]
        return .object(omittingNil: fields)
    }

    private static func stringMap(_ values: [String: String]) -> JSON? {
        values.isEmpty ? nil : .object(omittingNil: values.mapValues { .string($0) })
    }
}
