import Glibc
import HoldfastCore
import HoldfastRunCore

/// The steps of one launch up to its first exec, without those that change the host (G34).
///
/// It finds only what would fail the launch. Where a skipped step could have helped, it says nothing.
struct RehearsedRun {
    private var run: PreparedRun
    private let parent: Int32
    private var findings: [RehearsalVerdict.Finding] = []
    private var pending = PendingDirectories()
    private var hasReadAllFiles = true
    /// Whether this process is where the job would be, so that relative paths mean the same.
    private var isInDirectory = false

    init(_ run: PreparedRun, parent: Int32) {
        self.run = run
        self.parent = parent
    }

    /// Returns the steps that would fail, and leaves this process with the job's user.
    ///
    /// - Throws: `RunStepFailure` if the process cannot get the job's credentials.
    mutating func rehearse(
        _ programs: [RehearsalPlan.Program],
        checkingContainerWith check: RehearsalProgram.ContainerCheck
    ) throws(RunStepFailure) -> [RehearsalVerdict.Finding] {
        self.inspectDirectories()
        self.readEnvironmentFiles()
        let rootHook = programs.first.flatMap { $0.use == .rootHook ? $0 : nil }
        if let rootHook {
            try self.run.identity.requireRoot(for: "a 'pre_start' hook with 'user: root'")
            let command = self.command(for: rootHook)
            try command.assumeUser(of: self.run, parent: self.parent)
            if !command.needsEmptyDirectory(in: self.run) { self.enterDirectory(with: command) }
            self.check(rootHook, at: 0)
        }
        try self.run.identity.assume(parent: self.parent)
        self.isInDirectory = false
        // That hook may create the directory, or give it to the job's user.
        if rootHook == nil { self.enterDirectory(with: RunnableCommand(mainOf: self.run)) }
        for (index, program) in programs.enumerated() where program.use != .rootHook {
            self.check(program, at: index)
        }
        if self.run.plan.isContainer, self.run.plan.job.preStart.isEmpty,
            let failure = check(Array(self.run.spec.arguments.dropFirst(2)), self.isUncertain)
        {
            self.findings.append(.init(.container, 0, failure))
        }
        return self.findings
    }

    private mutating func inspectDirectories() {
        for kind in RunPlan.Directory.Kind.allCases {
            var paths: [String] = []
            for (index, directory) in self.run.plan.job.directories.enumerated()
            where directory.kind == kind {
                // A process that is not root can stand in for a guard that is.
                if !self.run.identity.isRunnerRoot {
                    self.pending.add(kind.names.parent + "/" + directory.name)
                }
                do throws(RunStepFailure) {
                    let (path, exists) = try ManagedDirectory(
                        directory, self.run.plan, self.run.identity
                    ).inspect()
                    paths.append(path)
                    if !exists || kind == .runtime { self.pending.add(path) }
                    try self.run.requireNetwork(for: kind, at: path)
                } catch {
                    self.findings.append(.init(.managedDirectory, index, error))
                }
            }
            self.run.adopt(paths, as: kind)
        }
    }

    private mutating func readEnvironmentFiles() {
        for (index, file) in self.run.plan.job.environmentFiles.enumerated() {
            do throws(RunStepFailure) {
                try self.run.read(file)
            } catch {
                self.findings.append(.init(.environmentFile, index, error))
                self.hasReadAllFiles = false
            }
        }
    }

    private mutating func enterDirectory(with command: RunnableCommand) {
        let plan = self.run.plan
        let usesStateDirectory = plan.startsInStateDirectory && !plan.job[.state].isEmpty
        guard
            !usesStateDirectory || !self.findings.contains(where: { $0.step == .managedDirectory })
        else { return }
        do throws(RunStepFailure) {
            try command.enterDirectory(of: self.run)
            self.isInDirectory = true
        } catch {
            guard error.obstacle != .missing || !self.pending.wouldCreate(self.run.directory) else {
                return
            }
            self.findings.append(.init(.workingDirectory, 0, error))
        }
    }

    private func command(for program: RehearsalPlan.Program) -> RunnableCommand {
        program.use == .main
            ? RunnableCommand(mainOf: self.run)
            : RunnableCommand(
                [program.name], self.run, adding: [], asRoot: program.use == .rootHook)
    }

    /// Returns whether a real launch could find something else at a path.
    private func isUncertain(_ path: String) -> Bool {
        guard path.utf8.first != UInt8(ascii: "/") else { return self.pending.contains(path) }
        return !self.isInDirectory || self.pending.contains(self.run.directory + "/" + path)
    }

    private mutating func check(_ program: RehearsalPlan.Program, at index: Int) {
        let command = self.command(for: program)
        guard self.hasReadAllFiles || !command.usesSearchPath,
            !command.candidates.contains(where: self.isUncertain)
        else { return }
        do throws(RunStepFailure) {
            let path = try command.findProgram()
            try ExecutableCheck(
                userName: program.use == .rootHook ? "root" : self.run.identity.userName
            )
            .check(path, isRunByShell: program.use == .shell)
            if program.use != .shell { try command.checkRules(for: path, in: self.run) }
        } catch {
            self.findings.append(.init(.program, index, error))
        }
    }
}
