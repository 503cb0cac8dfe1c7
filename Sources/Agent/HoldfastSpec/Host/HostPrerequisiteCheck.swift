internal import Glibc
internal import HoldfastCore
internal import HoldfastLinux
internal import HoldfastRecords
internal import HoldfastRunCore
internal import HoldfastSystem
internal import SystemPackage

/// Checks that the users, groups, programs and files that jobs refer to exist on this host.
///
/// The checks change nothing. They may block on the user database or on a file system.
package enum HostPrerequisiteCheck {
    /// Checks the prerequisites of every job in a file.
    ///
    /// A job may be meant for another host, so the caller decides whether the results are errors.
    ///
    /// - Returns: The problems in source order, without duplicates.
    package static func checkOnThisHost(_ file: JobsFile) -> [Diagnostic] {
        var diagnostics = DiagnosticCollector(file: file.file)
        var problems: [Prerequisite: String?] = [:]
        for job in file.jobs {
            diagnostics.file = job.file
            for use in job.spec.prerequisites {
                let problem =
                    problems[use.prerequisite]
                    ?? Self.problem(with: use.prerequisite, location: " on this host")
                problems[use.prerequisite] = .some(problem)
                guard var problem else { continue }
                if case .networkState = use.prerequisite {
                    let hazard = JobHazard.localState(of: job.key, problem, host: nil)
                    problem = "\(hazard.problem); \(hazard.remedy)"
                }
                diagnostics.report(job.sourcePosition(of: use.field), problem)
            }
        }
        Self.checkEnvironmentFiles(of: file, &diagnostics)
        return diagnostics.sortedErrors()
    }

    /// Returns the problems with the contents of those `env_file`s that this process can read.
    package static func checkEnvironmentFiles(of file: JobsFile) -> [Diagnostic] {
        var diagnostics = DiagnosticCollector(file: file.file)
        Self.checkEnvironmentFiles(of: file, &diagnostics)
        return diagnostics.sortedErrors()
    }

    private static func checkEnvironmentFiles(
        of file: JobsFile, _ diagnostics: inout DiagnosticCollector
    ) {
        var problems: [String: String?] = [:]
        for job in file.jobs {
            diagnostics.file = job.file
            for path in job.spec.plan.environmentFiles.map(\.path) {
                let problem = problems[path] ?? Self.problem(inEnvironmentFile: path)
                problems[path] = .some(problem)
                guard let problem else { continue }
                diagnostics.report(
                    job.sourcePosition(of: .envFile),
                    "the env_file \(quoted(path, atMost: 300)) \(problem)")
            }
        }
    }

    /// Returns the paths of the `env_file`s that exist, but that this process may not read.
    package static func unreadableEnvironmentFiles(of file: JobsFile) -> [String] {
        Set(file.jobs.flatMap { $0.spec.plan.environmentFiles.map(\.path) })
            .filter { access($0, R_OK) != 0 && errno == EACCES }.sorted()
    }

    /// Returns why a job would not start with an `env_file` that this process can read.
    private static func problem(inEnvironmentFile path: String) -> String? {
        let limit = EnvironmentFileContents.byteLimit
        let bytes = try? FileDescriptor.withFile(path, .readOnly, .nonBlocking) {
            try $0.read(upTo: limit + 1)
        }
        guard let bytes else { return nil }
        guard bytes.count <= limit else { return "is larger than \(limit / 1024) KiB" }
        do {
            return try EnvironmentFileContents(bytes).unclearLines.first?.predicate
        } catch {
            return error.message
        }
    }

    /// Returns why this host lacks a prerequisite, or `nil` if it has it or that is unknown.
    ///
    /// Only the agent can check the host's policy and its cgroup controllers.
    ///
    /// - Parameters:
    ///   - prerequisite: The prerequisite to look up.
    ///   - location: The words that follow "does not exist".
    ///   - isVisible: Returns whether this process sees an absolute path as a job would see it.
    /// - Returns: A sentence that names the prerequisite.
    package static func problem(
        with prerequisite: Prerequisite, location: String,
        isVisible: (String) -> Bool = { _ in true }
    ) -> String? {
        let absent = "does not exist" + location
        func describe(_ noun: String, _ name: String, _ problem: String?) -> String? {
            problem.map { "\(noun) \(quoted(name, atMost: 300)) \($0)" }
        }
        switch prerequisite {
        case .user(let name):
            let isUnknown = Self.isUnknown(name, passwd()) { getpwnam_r(name, $0, $1, $2, $3) }
            return describe("user", name, isUnknown ? absent : nil)
        case .group(let name):
            let isUnknown = Self.isUnknown(name, group()) { getgrnam_r(name, $0, $1, $2, $3) }
            return describe("group", name, isUnknown ? absent : nil)
        case .directory(let path):
            var status = stat()
            let problem =
                stat(path, &status) == 0
                ? status.st_mode & S_IFMT == S_IFDIR ? nil : "is not a directory"
                : Self.isAbsence(errno) ? absent : "is not accessible: \(Errno.last)"
            return describe("directory", path, problem != nil && isVisible(path) ? problem : nil)
        case .file(let path):
            // The files of a job are often secret, so only their absence is a problem.
            let isAbsent = access(path, F_OK) != 0 && Self.isAbsence(errno)
            return describe("file", path, isAbsent && isVisible(path) ? absent : nil)
        case .program(let name, let searchPath, let directory):
            let lookup = ProgramPathResolver(searchPath: searchPath, directory: directory)
            return describe(
                "command", name,
                lookup.problem(with: name, location: location, isVisible: isVisible))
        case .scriptProgram(let path):
            return Self.problem(
                with: .program(path, searchPath: nil, directory: nil), location: location,
                isVisible: isVisible)
        case .networkState(let name):
            let isLocal = Self.stateParents.allSatisfy {
                isVisible("\($0)/\(name)") && MountTable.isOnNetwork("\($0)/\(name)") == false
            }
            return describe(
                "the 'state_directory'", name, isLocal ? "is on a local disk" + location : nil)
        case .account, .variable, .controller, .sharedFile: return nil
        }
    }

    /// The directories below which a launch may put a state directory, depending on the job's rights.
    package static var stateParents: [String] {
        let system = RunPlan.Directory.Kind.state.names.parent
        let user =
            getenv("XDG_STATE_HOME").map { String(cString: $0) }
            ?? getenv("HOME").map { String(cString: $0) + "/.local/state" }
        // Only a guard that is not root uses the last one, and its agent has a home.
        return [system, system + "/" + RunPlan.confinedDirectoryName]
            + [user].compactMap(\.self).filter { MountTable.isOnNetwork($0) == true }
    }

    private static func isAbsence(_ number: Int32) -> Bool { number == ENOENT || number == ENOTDIR }

    /// Returns whether a lookup such as getpwnam_r(3) succeeds and finds no entry for a name.
    ///
    /// A numeric ID needs no entry.
    private static func isUnknown<Entry>(
        _ name: String, _ empty: Entry,
        _ find: (
            UnsafeMutablePointer<Entry>, UnsafeMutablePointer<CChar>, Int,
            UnsafeMutablePointer<UnsafeMutablePointer<Entry>?>
        ) -> Int32
    ) -> Bool {
        guard UInt32(digits: name) == nil else { return false }
        return withUnsafeTemporaryAllocation(of: CChar.self, capacity: 65_536) { buffer in
            guard let start = buffer.baseAddress else { return false }
            var entry = empty
            var found: UnsafeMutablePointer<Entry>?
            let result = find(&entry, start, buffer.count, &found)
            return found == nil && [0, ENOENT, ESRCH].contains(result)
        }
    }
}

extension JobsFile.Definition {
    /// Returns the position of a field, or that of the job if the file does not set the field.
    package func sourcePosition(of field: JobField) -> SourcePosition {
        self.fieldPositions[field] ?? (field == .command ? self.fieldPositions[.shell] : nil)
            ?? self.position
    }
}
