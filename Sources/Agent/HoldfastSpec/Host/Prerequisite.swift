internal import HoldfastCore
package import HoldfastRecords

/// Something that a job needs from every host that may run it.
package enum Prerequisite: Codable, Hashable, Sendable {
    case user(String)
    case group(String)
    /// The host's permission to run jobs as this user and group, where `nil` is the default.
    case account(user: String?, group: String?)
    /// The host's permission to pass an environment entry, which is `NAME=` or `PATH=value`.
    case variable(String)
    case directory(String)
    /// A program, with the job's own PATH and working directory if the lookup depends on them.
    case program(String, searchPath: String?, directory: String?)
    /// The absolute path of the program with which a shell command begins.
    case scriptProgram(String)
    case file(String)
    /// A cgroup v2 controller, such as `memory`.
    case controller(String)
    /// A network file system for the state directory with this name.
    case networkState(String)
    /// The right of the default account to read an `env_file`.
    case sharedFile(String)

    /// A prerequisite, and the field of the job that asks for it.
    package struct Use: Hashable, Sendable {
        package var prerequisite: Prerequisite
        package var field: JobField
    }
}

extension JobSpec {
    /// The prerequisites that must exist before the job is launched.
    ///
    /// The list omits everything that the launch itself may provide: the state and runtime
    /// directories, files that a `pre_start` hook could create or mount, and programs that are
    /// looked up in a PATH from an `env_file`.
    package var prerequisites: [Prerequisite.Use] {
        var uses: [Prerequisite.Use] = []
        func add(_ prerequisite: Prerequisite?, _ field: JobField) {
            if let prerequisite { uses.append(.init(prerequisite: prerequisite, field: field)) }
        }
        let plan = self.plan
        add(self.user.map { .user($0) }, .user)
        add(self.group.map { .group($0) }, .group)
        add(.account(user: self.user, group: self.group), .user)
        if plan.preStart.contains(where: \.runsAsRoot) {
            add(.account(user: "root", group: nil), .preStart)
        }
        if plan.capabilities?.isEmpty == false {
            add(.account(user: "root", group: nil), .capabilities)
        }
        for variable in self.environment where self.container == nil {
            let isChecked = ["PATH", "SHELL"].contains(variable.name)
            add(.variable("\(variable.name)=\(isChecked ? variable.value : "")"), .env)
        }
        if self.checks.contains(.stateDirectory) {
            for name in plan[.state] { add(.networkState(name), .stateDirectory) }
        }
        if plan.limits.memoryBytes != nil { add(.controller("memory"), .limits) }
        if plan.limits.milliCPUs != nil { add(.controller("cpu"), .limits) }
        if plan.limits.restrictsPIDs { add(.controller("pids"), .limits) }
        // Hooks run in the working directory, so they cannot create it.
        if let directory = self.directory, !self.isInManagedDirectory(directory) {
            add(.directory(directory), .directory)
        }
        add(self.program(self.alertHooks.onFailure), .onFailure)
        add(self.program(self.alertHooks.onRecovery), .onRecovery)
        if let hook = plan.preStart.first {
            add(self.program(hook.command), .preStart)
            if self.container != nil { add(self.program(self.command), .command) }
            return uses
        }
        if self.kind.needsCommand || (self.taskProgram != nil && self.container == nil) {
            add(self.program(self.command), .command)
            add(self.scriptProgram, .command)
        }
        for file in plan.environmentFiles
        where !file.isOptional && !self.isInManagedDirectory(file.path) {
            add(.file(file.path), .envFile)
        }
        for file in plan.environmentFiles
        where (self.checks.contains(.environmentFile) || self.kind == .clusterAlerts)
            && self.user == nil
        {
            add(.sharedFile(file.path), .envFile)
        }
        for volume in self.container?.volumes ?? [] where !self.isInManagedDirectory(volume.source)
        {
            add(.file(volume.source), .command)
        }
        if case .command(let command)? = plan.ready?.probe { add(self.program(command), .ready) }
        if case .command(let command)? = plan.health?.probe { add(self.program(command), .health) }
        if case .command(let command)? = self.reload { add(self.program(command), .reload) }
        add(self.program(plan.stopCommand), .stop)
        return uses
    }

    private func program(_ command: [String]) -> Prerequisite? {
        guard let name = command.first else { return nil }
        guard self.container == nil || name != "podman" else {
            return .program(name, searchPath: nil, directory: nil)
        }
        let searchPath = name.contains("/") ? nil : self.searchPath
        if !name.contains("/"), searchPath == nil, !self.plan.environmentFiles.isEmpty {
            return nil
        }
        let paths =
            name.contains("/") ? [name] : (searchPath ?? "").split(separator: ":").map(String.init)
        guard !paths.contains(where: self.isInManagedDirectory) else { return nil }
        let isRelative = paths.contains { !$0.hasPrefix("/") }
        return .program(name, searchPath: searchPath, directory: isRelative ? self.directory : nil)
    }

    /// The program that a `shell` line certainly executes first, if it is a literal absolute path.
    private var scriptProgram: Prerequisite? {
        guard self.command.count == 3, self.command.starts(with: ["/bin/sh", "-c"]),
            !self.command[2].contains("||")
        else { return nil }
        let words = self.command[2].split(maxSplits: 2, whereSeparator: \.isWhitespace)
        guard let word = words.first == "exec" ? words.dropFirst().first : words.first,
            word.hasPrefix("/"), !self.isInManagedDirectory(String(word)),
            word.allSatisfy({ $0.isLetter || $0.isNumber || "/._-+@".contains($0) })
        else { return nil }
        return .scriptProgram(String(word))
    }

    /// Returns whether a path is in a directory that a launch creates.
    private func isInManagedDirectory(_ path: String) -> Bool {
        guard path.hasPrefix("/") else {
            return self.directory.map(self.isInManagedDirectory) ?? !self.plan[.state].isEmpty
        }
        // The parent directory depends on the host's policy and on the guard's user.
        return self.plan.directories.contains { directory in
            guard directory.kind != .runtime else {
                return path.hasPrefix("/run/") || path.hasPrefix("/var/run/")
            }
            let top = directory.name.prefix { $0 != "/" }
            return ["/var/lib", "/cache", "/log", "/holdfast-run", "/.local/state"].contains {
                "\(path)/".contains("\($0)/\(top)/")
            }
        }
    }
}
