internal import ArgumentParser
internal import Holdfast
internal import HoldfastAPI
internal import HoldfastCore
internal import HoldfastJSON
internal import HoldfastRecords
internal import HoldfastSpec

/// `holdfast undo`: rolls a job back to an earlier revision.
struct UndoCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "undo",
        abstract: "Roll back a job to the last revision that ran well.",
        discussion: """
            Revisions that failed are skipped. If no revision has run well yet, the last untested \
            one is restored. A deleted job is restored, even if all its revisions failed. Run \
            'holdfast revisions JOB' to see the choices.

            The restored definition gets a new revision number, and is awaited and watched as in \
            'holdfast apply'. Nothing is changed if another client changes the job at the same time.

            If some instances of a template have failed, the template selects only those. A \
            one-time job that had succeeded is not run again.

            EXIT STATUS:
              0   The job was rolled back. It is running, or it stays stopped or scheduled.
              1   The job could not be rolled back or is not running.
              4   No suitable revision is available.
              69  There is no quorum, or the agent is unreachable.
              75  The outcome is unknown.

            EXAMPLES:
              # Roll back to the last revision that ran well.
              holdfast undo web

              # Roll back to revision 3.
              holdfast undo web --to 3
            """)

    @Argument(help: JobSelection.help, completion: .keys, transform: KeyPattern.argument)
    var keys: [KeyPattern]

    @Option(help: .init("Restore this revision, however it ran.", valueName: "revision"))
    var to: UInt64?

    @OptionGroup var options: ApplyOptions

    func run() throws {
        let client = try self.options.connection.client()
        let jobs = try JobSelection(self.keys, to: "roll back", client) { $0.revision != nil }
        guard self.to == nil || jobs.keys.count == 1 else {
            throw ValidationError("--to requires exactly one job")
        }
        var lists = try jobs.keys.map { (key: $0, list: try client.revisionList(of: $0.text)) }
        // A rollout stops at its first failure, so the other instances may never have changed.
        func hasFailed(_ key: Key, _ list: JobRevisionList) -> Bool {
            list.current?.status == .failed
                || list.current?.status == .untested
                    && [.pending, .starting, .backoff].contains(jobs.statuses[key]?.phase)
        }
        let failed = Set(lists.filter(hasFailed).compactMap(\.key.template))
        lists.removeAll { key, list in
            guard jobs.statuses[key] != nil, key.template.map(failed.contains) == true,
                let current = list.current, !hasFailed(key, list)
            else { return false }
            Output.error(
                "holdfast: \(TerminalSanitizer.shellQuote(key.text)) has not failed, and keeps revision \(current.revision)"
            )
            return true
        }
        // An interrupted rollout has left some instances with the values that it was replacing.
        let pools = Dictionary(grouping: lists, by: \.key.template)
        lists.removeAll { key, list in
            guard jobs.statuses[key] != nil, let template = key.template,
                let latest = pools[template]?.max(by: {
                    $0.list.current?.applied ?? "" < $1.list.current?.applied ?? ""
                }), let current = list.current, Self.lacksLatestChange(of: latest, key, current)
            else { return false }
            Output.error(
                "holdfast: \(TerminalSanitizer.shellQuote(key.text)) never got the latest change, and keeps revision \(current.revision)"
            )
            return true
        }
        let changes = try lists.map { key, list in
            guard let number = self.to ?? list.undoTarget?.revision else {
                throw Self.noTarget(key, list)
            }
            let target = try list.revision(number, of: key).revision
            return (
                job: try list.restoration(of: number, of: key),
                text: list.announcement(of: target, key: key.text)
            )
        }
        for change in changes { Output.error(change.text) }
        try self.options.apply(
            changes.map(\.job), from: "the earlier revisions", onFailure: .report, client)
    }

    /// Returns whether an instance still has every value that another instance's latest change has replaced.
    private static func lacksLatestChange(
        of other: (key: Key, list: JobRevisionList), _ key: Key, _ revision: JobRevisionDocument
    ) -> Bool {
        guard let new = other.list.current?.job?.fields, let own = revision.job?.fields,
            let old = other.list.revisions.first(where: { !$0.current })?.job?.fields
        else { return false }
        let changed = JobField.allCases.map(\.rawValue).filter { new[$0] != old[$0] }
        func resembles(_ fields: JSON) -> Bool {
            changed.allSatisfy {
                Self.isSameExpansion(
                    (fields[$0]?.serialized() ?? [], other.key), (own[$0]?.serialized() ?? [], key))
            }
        }
        return !changed.isEmpty
            && (changed.allSatisfy { own[$0] == old[$0] } || resembles(old) && !resembles(new))
    }

    /// Returns whether two texts differ only where `%i` has been replaced by their instances' names.
    private static func isSameExpansion(
        _ first: (text: [UInt8], key: Key), _ second: (text: [UInt8], key: Key)
    ) -> Bool {
        func name(_ key: Key) -> [UInt8] {
            Array(key.text.utf8.dropFirst(key.template?.text.utf8.count ?? 0))
        }
        let names = (name(first.key), name(second.key))
        // Each position is a pair of offsets up to which the texts match.
        var (positions, seen) = ([[0, 0]], Set<[Int]>())
        while let position = positions.popLast() {
            guard seen.insert(position).inserted else { continue }
            let rests = (first.text[position[0]...], second.text[position[1]...])
            if rests.0.isEmpty, rests.1.isEmpty { return true }
            if rests.0.first == rests.1.first { positions.append(position.map { $0 + 1 }) }
            if rests.0.starts(with: names.0), rests.1.starts(with: names.1) {
                positions.append([position[0] + names.0.count, position[1] + names.1.count])
            }
        }
        return false
    }

    private static func noTarget(_ key: Key, _ list: JobRevisionList) -> CommandFailure {
        let hasEarlier = list.revisions.count > 1
        return CommandFailure(
            summary: "cannot roll back '\(key)'",
            why: hasEarlier ? "no earlier revision ran well" : "the job has no earlier revision",
            next: hasEarlier
                ? "choose one from 'holdfast revisions \(shell: key)', and run 'holdfast undo \(shell: key) "
                    + "--to REVISION'"
                : "apply a corrected jobs file, or run 'holdfast stop \(shell: key)'",
            exitStatus: .unknownKey)
    }
}
