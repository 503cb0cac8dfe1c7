internal import HoldfastAPI
internal import HoldfastCore

/// Reports that the agent has redacted a job's command and environment because the user may not see
/// them.
enum JobRedactionNotice {
    private static let hint =
        "run as root or as the job's user, or grant access with 'access' in the host "
        + "configuration"

    /// Prints a notice to standard error if any of the job definitions in `documents` are redacted.
    static func printNotice(_ documents: [KeyDocument]) {
        let count = documents.count { $0.job != nil && $0.withheld != nil }
        guard count > 0 else { return }
        Output.error(
            "holdfast: the command and environment of \(Formatting.count(count, "job")) are "
                + "hidden from "
                + "your user; \(Self.hint)")
    }

    /// Checks that a job definition is complete enough to print.
    ///
    /// - Throws: `CommandFailure` if the agent has redacted part of the definition.
    static func requireUnredacted(_ document: KeyDocument) throws(CommandFailure) {
        guard document.withheld != nil else { return }
        throw CommandFailure(
            summary: "cannot print the definition of \(TerminalSanitizer.shellQuote(document.key))",
            why: "your user is not permitted to see the job's command and environment",
            next: Self.hint,
            exitStatus: .notPermitted)
    }
}
