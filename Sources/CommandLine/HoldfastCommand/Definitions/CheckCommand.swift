internal import ArgumentParser
internal import HoldfastAPI
internal import HoldfastCore
internal import HoldfastRecords
internal import HoldfastSpec

/// `holdfast check`: validates jobs files or a host configuration, and reports all errors.
struct CheckCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "check",
        abstract: "Validate jobs files or a host configuration.",
        discussion: """
            All errors are reported at once. Users, directories and programs that are missing on \
            this machine are only notes, because the jobs may run on other hosts.

            With --cluster, every host that may run a job rehearses its launch as the job's user, \
            and runs nothing. Whatever would fail is an error. With --local, only this host does \
            that. Without an agent, --local finds what is missing, but checks no permissions.

            A setting with which a job could run twice, lose data or not do what it says is an \
            error, such as bash syntax in 'shell'. Notes only inform.

            A host configuration is recognized by its fields. Check it as root on its own host, \
            where its users, directories, addresses and certificates are also tried.

            EXIT STATUS:
              0   The file is valid.
              1   The file has errors, or a host lacks something that a job needs.
              65  The file cannot be read.

            EXAMPLES:
              # Validate a jobs file. No agent is needed.
              holdfast check jobs.yaml

              # Validate all files of a directory, and check that they do not conflict.
              holdfast check jobs/

              # Also check that this host could launch its jobs.
              holdfast check jobs.yaml --local

              # Check every host that may run its jobs.
              holdfast check jobs.yaml --cluster

              # Validate the host configuration before you restart the agent.
              holdfast check /etc/holdfast/holdfast.yaml
            """)

    @Argument(help: JobsFileInputs.argumentHelp, completion: .file(extensions: ["yaml", "yml"]))
    var files: [String]

    @Flag(help: "Check that this host could launch the jobs.")
    var local = false

    @Flag(help: "Check the hosts of the cluster, and find jobs that run past their next tick.")
    var cluster = false

    @Flag(help: "Print every note and warning, even if many are similar.")
    var allNotes = false

    @OptionGroup var connection: ConnectionOptions

    func run() throws {
        var jobsFiles: [(name: String, bytes: [UInt8])] = []
        var isValid = true
        for (name, bytes) in try JobsFileInputs(self.files).files {
            if HostConfiguration.isHostConfiguration(bytes, file: name) {
                let path = name == InputFile.displayName("-") ? "-" : name
                if !HostConfigurationCheck.print(path, bytes) { isValid = false }
            } else {
                jobsFiles.append((name, bytes))
            }
        }
        if !jobsFiles.isEmpty { try self.checkJobs(in: jobsFiles) }
        guard isValid else { throw ExitCode(ExitStatusCode.negative.rawValue) }
    }

    /// Returns the errors of a file that parses.
    private func hazardErrors(of file: JobsFile) throws -> [String] {
        let hazards =
            try file.hazards(asking: self.cluster ? self.connection.client() : nil)
            + file.dependencyErrors
        let errors = hazards.diagnostics.map(\.description)
        // Only the cluster knows the directories, numbers and kinds of its other jobs.
        let meetsOthers = file.jobs.map(\.spec).contains {
            $0.number != nil || !$0.plan.directories.isEmpty || !$0.dependencies.isEmpty
        }
        guard self.cluster, meetsOthers, errors.isEmpty else { return errors }
        let jobs = file.jobs.map { ApplyRequest.Job(key: $0.key.text, job: JobDocument($0.spec)) }
        var sets = ApplyRequest.Sets()
        sets.overrides = true
        let plan: PlanDocument
        do {
            plan = try self.connection.client().plan(.init(file: file, jobs: jobs, sets: sets))
        } catch let failure as APIFailure where failure.exitStatus == .notPermitted {
            return []
        }
        guard let refusal = plan.refusal.map({ APIFailure(status: 409, document: $0) }),
            refusal.exitStatus == .badData
        else { return [] }
        return ["\(file.file): \(refusal.summary): \(refusal.why); \(refusal.next)"]
    }

    /// Prints what would keep this host from launching the jobs, and returns whether nothing would.
    private func rehearseHere(_ jobs: JobsFile) throws -> Bool {
        let reason: String
        do {
            let client = try self.connection.client()
            let report = try jobs.rehearse(client, onlyHere: true)
            if report.uncheckedHosts.isEmpty || !report.missing.isEmpty {
                jobs.print(report, all: self.allNotes)
                return report.missing.isEmpty
            }
            reason = "the agent could not rehearse the launches"
        } catch let failure as APIFailure where failure.exitStatus == .notPermitted {
            reason = "you may not ask the agent"
        } catch {
            reason = "no agent has answered"
        }
        let problems = try jobs.rehearseAsCaller()
        for problem in problems { Output.error(TerminalSanitizer.sanitize("\(problem)")) }
        Output.error("note: the permissions of the jobs' users were not checked, because \(reason)")
        return problems.isEmpty
    }

    private func checkJobs(in files: [(name: String, bytes: [UInt8])]) throws {
        let jobs: JobsFile
        do {
            jobs = try JobsFile.merging(files)
            if self.cluster { try jobs.checkDependencies(self.connection.client()) }
        } catch let error as InvalidConfigFileError {
            for problem in error.errors { Output.error(problem.description) }
            throw ExitCode(ExitStatusCode.negative.rawValue)
        }
        Output.notes(
            jobs.warnings + jobs.advice + (self.cluster ? [] : jobs.externalDependencyNotes),
            all: self.allNotes)
        Output.noteNextTicks(of: jobs, all: self.allNotes)
        let hazards = try self.hazardErrors(of: jobs)
        for hazard in hazards { Output.error(TerminalSanitizer.sanitize(hazard)) }
        var report: PrerequisiteReport?
        if self.cluster {
            let client = try self.connection.client()
            Output.notes(try jobs.overlapNotes(client), all: self.allNotes)
            report = try jobs.printMissingPrerequisites(client, all: self.allNotes)
        }
        var isLaunchable = report?.missing.isEmpty ?? true
        if self.local {
            isLaunchable = try self.rehearseHere(jobs) && isLaunchable
        } else if report == nil {
            // The notes are optional, and a machine may have only this command.
            for problem in (try? jobs.rehearseAsCaller()) ?? [] {
                Output.error(TerminalSanitizer.sanitize("\(problem) (note; an error with --local)"))
            }
        }
        guard hazards.isEmpty, isLaunchable else {
            throw ExitCode(ExitStatusCode.negative.rawValue)
        }
        let count = jobs.jobs.count
        Output.line(
            "\(TerminalSanitizer.sanitize(jobs.file)): \(count) \(count == 1 ? "job" : "jobs"), no errors"
        )
    }
}
