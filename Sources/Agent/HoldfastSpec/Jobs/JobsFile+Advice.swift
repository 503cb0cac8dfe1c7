internal import HoldfastCore
internal import HoldfastRecords
internal import HoldfastShell

extension JobsFile {
    /// The parts of variable names that suggest a secret.
    private static let secretWords: Set<Substring> = ["PASS", "SECRET", "TOKEN", "APIKEY"]
    /// The last parts of variable names that refer to a secret without containing it.
    private static let referenceWords: Set<Substring> = ["FILE", "PATH", "DIR", "URL", "COMMAND"]

    /// Notes about risks that may be accepted deliberately.
    ///
    /// Unlike `warnings`, they are not repeated by every `apply`.
    package var advice: [Diagnostic] {
        var notes: Set<Diagnostic> = []
        var sequenceUsers: [IDSequenceName: [Key]] = [:]
        for job in self.jobs {
            func add(_ field: JobField, _ message: String) {
                notes.insert(self.note(on: field, of: job, message))
            }
            let spec = job.spec
            if spec.restart.condition == .never, spec.kind == .service || spec.reload != nil {
                add(
                    .restart,
                    "\(quoted(job.key.text)) looks like a service, but with 'restart: never' it "
                        + "does not fail over and stays down after a reboot; use 'on-host-loss'")
            }
            if let field = spec.fieldThatSignals, spec.mainProcessKind == .lastOfSeveral {
                add(
                    .shell,
                    "'\(field)' reaches only the last program of the script; put 'exec' before it to say so"
                )
            }
            if spec.plan.preStart.contains(where: { LastingEffect(of: $0.command) == .mount }) {
                add(
                    .preStart,
                    "'pre_start' mounts a file system, which stays mounted after the run and on a "
                        + "host that is cut off; a shared disk needs storage that fences the old host"
                )
            }
            if let sequence = spec.number?.sequence {
                // In one pool, this is a `JobHazard`.
                if let others = sequenceUsers[sequence], others.count == 1,
                    job.key.template == nil || job.key.template != others[0].template
                {
                    add(
                        .number,
                        "\(quoted(others[0].text)) and \(quoted(job.key.text)) get the same number "
                            + "from '\(sequence)' if they run on the same host; "
                            + HostResourceUsers.remedy(forSharedNumberOf: sequence))
                }
                sequenceUsers[sequence, default: []].append(job.key)
            }
            if let variable = spec.environment.first(where: Self.looksSecret) {
                add(
                    .env,
                    "\(quoted(variable.name)) looks like a secret, and 'env' is stored "
                        + "unencrypted on every voter and in backups; move it to an 'env_file'")
            }
        }
        return notes.sorted()
    }

    private static func looksSecret(_ variable: EnvironmentVariable) -> Bool {
        let name = variable.name.uppercased()
        let words = name.split(separator: "_")
        guard !variable.value.isEmpty, let last = words.last, !Self.referenceWords.contains(last)
        else { return false }
        return ["PASSWORD", "PASSWD", "PASSPHRASE", "API_KEY", "PRIVATE_KEY", "SECRET_"]
            .contains { name.contains($0) } || Self.secretWords.contains(last)
    }
}
