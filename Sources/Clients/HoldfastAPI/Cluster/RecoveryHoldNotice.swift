/// Formats the notice that lists the records that a recovery or restore will put on hold, and the
/// commands that release them (R8).
package enum RecoveryHoldNotice {
    package static func lines(_ holds: [RecoveryHoldDocument]) -> [String] {
        let heading =
            "The old cluster may have done work that this data does not show. To avoid "
            + "repeating it:"
        let dataLossWarning =
            "Changes missing from this data are lost. Stopped jobs may run again, and "
            + "missing agreed sequences start at 1. After a restore from a backup, free "
            + "sequences also start at 1."
        return (holds.isEmpty ? [] : [heading] + holds.flatMap(Self.lines)) + [dataLossWarning]
    }

    private static func lines(_ hold: RecoveryHoldDocument) -> [String] {
        let (noun, effect, release) = Self.wording(hold.kind)
        let names = hold.names.map(TerminalSanitizer.shellQuote) + (hold.more ? ["and more"] : [])
        let list = names.isEmpty ? "" : ": " + names.joined(separator: ", ")
        let count = "\(hold.count) \(noun)\(hold.count == 1 ? "" : "s")"
        return ["- \(count) \(effect)\(list)"] + release.map { "    \($0)" }
    }

    private static func wording(
        _ kind: RecoveryHoldDocument.Kind
    ) -> (noun: String, effect: String, release: [String]) {
        switch kind {
        case .tasks:
            (
                "unfinished task", "will be held, in",
                [
                    "list:     holdfast queue list QUEUE --state held",
                    "run:      holdfast queue retry QUEUE TASK (or --state held for all)",
                    "discard:  holdfast queue delete QUEUE TASK",
                ]
            )
        case .jobs: ("job", "with 'restart: never' will be held", ["run:      holdfast start JOB"])
        case .schedules:
            (
                "schedule", "will continue without catching up on past ticks",
                ["list:     holdfast history JOB", "run once: holdfast run-now JOB"]
            )
        case .sequences:
            (
                "agreed sequence", "will be held",
                ["resume:   holdfast seq resume NAME --above HIGHEST-NUMBER-IN-USE"]
            )
        case .fences:
            (
                "fenced value", "will accept only new fencing tokens",
                [
                    "The names are BUCKET/KEY. If you use your own numbers as fencing "
                        + "tokens, run:",
                    "holdfast kv put --bucket BUCKET KEY VALUE --replace --fence NUMBER --reset-fence",
                ]
            )
        case .invitations: ("invitation", "will be revoked", ["create:   holdfast invite"])
        case .unknown:
            ("other record", "will be held", ["Upgrade this command to see the details."])
        }
    }
}
