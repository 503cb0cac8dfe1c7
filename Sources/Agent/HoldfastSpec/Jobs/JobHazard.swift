package import HoldfastCore
package import HoldfastRecords
package import HoldfastShell

/// A setting with which a job would run twice, lose data or not do what it says, so that no new definition may have it (C42).
///
/// The parser accepts it, because it also reads the definitions of stored jobs.
package struct JobHazard: Hashable, Sendable {
    package var key: Key
    package var field: JobField
    package var problem: String
    package var remedy: String
    /// The place in the file, if that is more exact than the field's.
    var position: SourcePosition?

    package init(key: Key, field: JobField, problem: String, remedy: String) {
        self.key = key
        self.field = field
        self.problem = problem
        self.remedy = remedy
    }

    /// Finds the hazards that definitions show without their files.
    ///
    /// - Parameters:
    ///   - jobs: The jobs to examine.
    ///   - areDeclared: Whether they come from a jobs file or a deployment.
    ///   - others: The other jobs of the cluster, which are read only if one of `jobs` could conflict with them.
    /// - Returns: The hazards, in the order of `jobs`.
    package static func find(
        in jobs: [(Key, JobSpec)], areDeclared: Bool = true,
        beside others: @autoclosure () -> [(Key, JobSpec)] = []
    ) -> [JobHazard] {
        let mayConflict = jobs.contains(where: \.1.usesHostResource)
        let users = HostResourceUsers(mayConflict ? others() + jobs : [])
        return jobs.flatMap { key, spec -> [JobHazard] in
            let loss =
                Self.outsideWork(of: key, spec) ?? Self.lastingAddress(of: key, spec)
                ?? Self.hookVariable(of: key, spec) ?? users.conflict(of: key, spec)
            return (loss.map { [$0] } ?? []) + Self.scripts(of: key, spec)
                + (areDeclared
                    ? Self.literalText(of: key, spec) + Self.schedule(of: key, spec) : [])
        }
    }

    /// Returns the hazard of a command or hook that visibly hands work to a daemon or another machine.
    package static func outsideWork(of key: Key, _ spec: JobSpec) -> JobHazard? {
        guard spec.refusesOutsideWork, let (field, handoff) = Self.handoffs(of: spec).first else {
            return nil
        }
        return Self(key: key, field: field, problem: handoff.problem, remedy: handoff.remedy)
    }

    /// Returns the handoffs that the commands of a job show.
    ///
    /// The commands that probe, reload or stop a job are not its work, so they count only if the
    /// guard would refuse them (G32).
    package static func handoffs(of spec: JobSpec) -> [(JobField, DaemonDelegatingCommand)] {
        var commands = [(JobField.command, spec.command)]
        commands += spec.plan.preStart.map { (.preStart, $0.command) }
        if case .command(let words)? = spec.plan.ready?.probe { commands.append((.ready, words)) }
        if case .command(let words)? = spec.plan.health?.probe { commands.append((.health, words)) }
        if case .command(let words)? = spec.reload { commands.append((.reload, words)) }
        commands.append((.stop, spec.plan.stopCommand))
        return commands.flatMap { field, command in
            DaemonDelegatingCommand.all(inJob: command)
                .filter { field == .command || field == .preStart || $0.destination.isHostDaemon }
                .map { (field, $0) }
        }
    }

    /// Returns the hazard of a variable by which Holdfast recognizes the jobs of its own hooks.
    package static func hookVariable(of key: Key, _ spec: JobSpec) -> JobHazard? {
        let names = [JobVariable.alertText, JobVariable.oldNumber]
        guard let variable = spec.environment.first(where: { names.contains($0.name) }) else {
            return nil
        }
        return Self(
            key: key, field: .env,
            problem:
                "the variable \(variable.name) is reserved for the commands that Holdfast itself starts",
            remedy: "pass its value under another name")
    }

    private static func lastingAddress(of key: Key, _ spec: JobSpec) -> JobHazard? {
        guard spec.plan.preStart.contains(where: { LastingEffect(of: $0.command) == .address })
        else { return nil }
        return Self(
            key: key, field: .preStart,
            problem: "'pre_start' adds an IP address, which stays after the run and can then be on "
                + "two hosts", remedy: "set 'address' instead")
    }

    /// Returns the hazard of a job whose state directory is on a local disk.
    ///
    /// `host` is a host to which the job could be pinned.
    package static func localState(of key: Key, _ problem: String, host: String?) -> JobHazard {
        Self(
            key: key, field: .stateDirectory,
            problem: problem + ", so the job would begin again on an empty one after a move",
            remedy: "pin the job with 'hosts: {require: {host: \(host ?? "NAME")}}', mount a "
                + "network file system there on every host, or use 'cache_directory' if the files "
                + "may be lost")
    }
}
