internal import HoldfastAPI
internal import HoldfastCore
internal import HoldfastRecords
internal import HoldfastSpec

/// Finds the jobs that applying some files would leave behind, double or take over.
///
/// `diff` and `apply` share it.
struct JobsFileComparison {
    /// An undeclared job whose command a new job has, so that they must not run together.
    struct Rename {
        var old: KeyDocument
        var new: Key
    }

    /// The number of jobs up to which a list names them all.
    private static let maxListed = 20

    /// The jobs that these files have declared earlier, and no longer do.
    private(set) var undeclared: [KeyDocument] = []
    private(set) var renames: [Rename] = []
    /// The jobs of other files that would get another definition.
    private(set) var takeovers: [KeyDocument] = []
    private var warnings: [String] = []

    /// Compares the files with `keys`, which are all keys of the cluster with their definitions.
    init(_ inputs: JobsFileInputs, _ file: JobsFile, among keys: [KeyDocument]) {
        var current: [Key: (document: KeyDocument, spec: JobSpec?)] = [:]
        for document in keys {
            guard let key = try? Key(document.key), document.job != nil else { continue }
            current[key] = (document, try? document.job?.storedSpec(of: key, in: document))
        }
        // The sets that are these files, as another host or directory has named them.
        var aliases: Set<String> = []
        for var job in file.jobs {
            job.spec.settleSequenceKind(like: current[job.key]?.spec)
            job.spec.keepDefaults(of: current[job.key]?.spec)
            guard let (document, spec) = current[job.key], let old = document.set,
                let new = inputs.sets[job.file]
            else { continue }
            if JobSetIdentity.isSameFile(old, new, shareJob: spec == job.spec) {
                aliases.insert(old)
            }
        }
        func isOwn(_ set: String?) -> Bool {
            guard let set else { return false }
            return inputs.covers(set) || aliases.contains(set)
                || inputs.sets.values.contains {
                    JobSetIdentity.isSameFile(set, $0, shareJob: false)
                }
        }
        let ownSets = Set(keys.map(\.set)).filter(isOwn)
        let declared = Set(file.jobs.map(\.key))
        let others = current.filter { !declared.contains($0.key) }.sorted { $0.key < $1.key }
        self.undeclared = others.map(\.value.document).filter { ownSets.contains($0.set) }
        // Two queues do not double anything, because each has its own tasks.
        let jobs = others.filter { $0.value.spec?.hasOwnProcess == true }
        var own = Dictionary(grouping: jobs.filter { ownSets.contains($0.value.document.set) }) {
            $0.value.spec?.unversionedCommand
        }
        let foreign = Dictionary(
            grouping: jobs.filter {
                !ownSets.contains($0.value.document.set) && $0.value.document.mayRun
            }
        ) { $0.value.spec?.commandInContext }
        for var job in file.jobs {
            job.spec.settleSequenceKind(like: current[job.key]?.spec)
            job.spec.keepDefaults(of: current[job.key]?.spec)
            // The instances of one template share a command.
            func isTwin(_ key: Key) -> Bool {
                job.spec.hasOwnProcess
                    && (job.key.template == nil || key.template != job.key.template)
            }
            let command = job.spec.unversionedCommand
            let predecessors = (own[command] ?? []).lazy.filter { isTwin($0.key) }
            if let (document, spec) = current[job.key] {
                // A stream has no name, so only another command shows that it is another file.
                let isChanged =
                    inputs.sets[job.file] == nil
                    ? spec?.identifyingCommand != job.spec.identifyingCommand : spec != job.spec
                if isChanged, document.set != nil, !ownSets.contains(document.set) {
                    self.takeovers.append(document)
                } else if document.desiredState == .stopped, job.spec.start == .automatic,
                    spec?.start == .automatic
                {
                    let twin = predecessors.first { $0.value.document.mayRun }
                    self.warnings.append(
                        "'\(job.key)' is stopped, and stays so until you "
                            + (twin.map { "delete '\($0.key)', which has its command, and " } ?? "")
                            + "run 'holdfast start \(shell: job.key)'")
                }
                if spec?.alertHooks.onFailure.isEmpty == false,
                    job.spec.alertHooks.onFailure.isEmpty, document.set != inputs.sets[job.file]
                {
                    self.warnings.append("'\(job.key)' has no 'on_failure' in its new file")
                }
                continue
            }
            for (key, old) in predecessors {
                if old.document.mayRun {
                    self.renames.append(Rename(old: old.document, new: job.key))
                }
                guard !old.document.mayRun || old.document.waitCause == .paused else { continue }
                let state = old.document.mayRun ? "paused" : old.document.phase.rawValue
                self.warnings.append(
                    "'\(key)' is \(state), but the new job '\(job.key)' will run its command")
            }
            guard predecessors.isEmpty else {
                own[command]?.removeAll { isTwin($0.key) }
                continue
            }
            if let copy = foreign[job.spec.commandInContext]?.first(where: { isTwin($0.key) }) {
                self.warnings.append(
                    "the new job '\(job.key)' has the command of '\(copy.key)', and both will run; if you "
                        + "have renamed it, run 'holdfast delete \(shell: copy.key)'")
            }
        }
    }

    /// Warns about stopped jobs and copies, and about the undeclared jobs that `plan` does not mention.
    func printWarnings(_ plan: JobRemovalPlan, _ inputs: JobsFileInputs) {
        let planned = Set(plan.deleted.map(\.key) + plan.kept.map(\.key))
        let remaining = self.undeclared.filter { !planned.contains($0.key) }.map { job in
            let remedy =
                job.set.map(inputs.covers) == true
                ? "--prune deletes it" : "'holdfast delete \(shell: job.key)' deletes it"
            return
                "'\(job.key)' is no longer declared, but still \(job.mayRun ? "runs" : "exists"); \(remedy)"
        }
        let hidden = self.warnings.count - Self.maxListed
        for text in remaining + self.warnings.prefix(Self.maxListed)
            + (hidden > 0 ? ["\(hidden) more jobs have such warnings"] : [])
        {
            Output.error("warning: " + TerminalSanitizer.sanitize(text))
        }
    }

    /// Returns why the files cannot be applied without running a renamed job twice, or `nil` if they can.
    ///
    /// They can if `plan` deletes the old job, which `apply` then stops first.
    func renameFailure(_ plan: JobRemovalPlan, _ inputs: JobsFileInputs) -> CommandFailure? {
        let deleted = Set(plan.deleted.map(\.key))
        // The new job cannot be declared while the old one has its port or address.
        func isExclusive(_ job: KeyDocument) -> Bool { job.port != nil || job.address != nil }
        let blocked = self.renames.filter { !deleted.contains($0.old.key) || isExclusive($0.old) }
        guard let first = blocked.first else { return nil }
        let canPrune = blocked.allSatisfy { rename in
            rename.old.set.map(inputs.covers) == true && !isExclusive(rename.old)
                && !plan.kept.contains { $0.key == rename.old.key }
        }
        let names = blocked.prefix(Self.maxListed).map(\.old.key)
        return CommandFailure(
            summary: "'\(first.new)' would run beside '\(first.old.key)'",
            why: "it has the command of that job, which is no longer declared; nothing was changed",
            next: (canPrune ? "add --prune, which stops the old job first, or run" : "first run")
                + " 'holdfast delete \(shell: names)'; to keep both, declare both",
            exitStatus: .badData)
    }

    /// Describes each rename that `apply` performs.
    var renameTexts: [String] {
        self.renames.map {
            TerminalSanitizer.sanitize(
                "'\($0.old.key)' is stopped before '\($0.new)' starts"
                    + ($0.old.host == nil ? "" : ", which ends its present run"))
        }
    }

    /// Describes each job of another file that would be replaced.
    var takeoverTexts: [String] {
        self.takeovers.map {
            TerminalSanitizer.sanitize(
                "'\($0.key)' belongs to \($0.set ?? ""), and would be replaced")
        }
    }
}

extension JobSpec {
    /// The command that the job executes, on the host or in its container.
    fileprivate var identifyingCommand: [String] {
        self.container.map { [$0.image] + $0.command } ?? self.command
    }

    fileprivate var commandInContext: [Substring] {
        [(self.user ?? "")[...], (self.directory ?? "")[...]] + self.unversionedCommand
    }
}

extension KeyDocument {
    /// Whether the job has a run, or can get one without a user's `start`.
    fileprivate var mayRun: Bool {
        // Apart from a warning, a stopped job has a reason only if it starts on demand.
        self.host != nil || self.phase == .stopped && self.reason != self.warning
            || self.desiredState == .running && self.phase != .finished
    }
}
