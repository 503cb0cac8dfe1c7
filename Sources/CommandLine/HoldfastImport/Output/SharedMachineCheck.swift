internal import HoldfastRunCore
internal import HoldfastShell

/// Finds what the imported jobs relied on when they shared one machine.
///
/// It sees only the commands and the environment, and not what a script does.
enum SharedMachineCheck {
    /// A text in which a job may name a file or an address.
    private typealias Mention = (text: String, line: InputLine)

    private static let loopbackNames: Set = ["localhost", "ip6-localhost", "localhost.localdomain"]
    /// The directories whose files one program leaves for another.
    private static let localDirectories =
        "/tmp/ /var/tmp/ /dev/shm/ /run/ /var/run/ /var/spool/ /var/lib/ /var/cache/ /var/backups/ /backup"
        .words

    static func apply(to jobs: inout [ImportedJob], _ context: ImportContext) {
        let enabled = jobs.indices.filter { !jobs[$0].isDisabled }
        var (locks, files) = ([String: [Int: InputLine]](), [String: [Int: InputLine]]())
        var environments: [String: [String]] = [:]
        for index in enabled {
            let job = jobs[index]
            var mentions = job.fields.filter { Self.isExamined($0.key) }.values
                .sorted { $0.order < $1.order }
                .map { Mention($0.value.texts.joined(separator: " "), $0.line) }
            let paths = mentions.flatMap { text, line in Self.paths(in: text).map { ($0, line) } }
            let ownLocks = Self.locks(of: job, paths)
            for (name, line) in ownLocks { locks[name, default: [:]][index] = line }
            for (path, line) in paths + Self.directories(of: job)
            where !ownLocks.contains(where: { $0.0 == path }) && Self.isLocalFile(path) {
                files[path, default: [:]][index] = line
            }
            for name in job.fields["env_file"]?.value.texts ?? [] {
                let path = name.after("-") ?? name
                let values = environments[path] ?? context.host.variables(in: path).map(\.value)
                environments[path] = values
                mentions += values.map { ($0, InputLine(file: path)) }
            }
            for (text, line) in mentions where Self.namesLocalAddress(text) {
                jobs[index].warn(
                    line,
                    "A loopback address or a Unix socket reaches only the job's own host, which can "
                        + "now be any. Give a server a 'port' or 'socket', which every host offers, "
                        + "or keep the jobs on one host with 'hosts.require'.")
            }
            Self.warnOfLocalProcesses(&jobs[index])
            guard job.ranAtBoot, !job.isScheduled else { continue }
            jobs[index].warn(
                job.origin,
                "The original ran at every boot, but the job runs once, on one host. If it prepares "
                    + "the machine for other jobs, make it their 'pre_start' instead.")
        }
        for (name, users) in locks.sorted(by: { $0.key < $1.key }) {
            Self.convertLock(name, of: users, in: &jobs)
        }
        for (path, own) in files.sorted(by: { $0.key < $1.key }) {
            // One job may name a directory, and another a file in it.
            let users = own.merging(files[path.directoryName] ?? [:]) { line, _ in line }
            for (index, line) in users where Set(users.keys.map { jobs[$0].origin }).count > 1 {
                jobs[index].warn(
                    line,
                    "Several jobs name the same local file or directory, but can now run on "
                        + "different hosts. Use shared storage, or keep them on one host with "
                        + "'hosts.require'.")
            }
        }
        guard enabled.count > 1 else { return }
        context.note(
            InputLine(file: ""),
            "The jobs can run on different hosts. If they share files or talk over loopback, keep "
                + "them on one with 'hosts.require'.")
    }

    private static func isExamined(_ field: String) -> Bool {
        ["command", "shell"].contains(field) || field.hasPrefix("env.")
            || field.hasPrefix("pre_start.")
    }

    // MARK: Addresses, files and processes

    private static func namesLocalAddress(_ text: String) -> Bool {
        text.contains("[::1]") || text.contains("unix:/") || text.words.contains("::1")
            || text.contains("//0.0.0.0") || text.contains("/run/postgresql")
            || text.parts(separatedBy: " \t\n\"'=:/@,;()?&").contains { word in
                Self.loopbackNames.contains(word) || word.hasPrefix("127.0.")
                    || word.hasSuffix(".sock") || word.hasSuffix(".socket")
            }
    }

    private static func paths(in text: String) -> [String] {
        text.parts(separatedBy: " \t\n\"'=:,;()<>|&`").filter { $0.hasPrefix("/") }
            .map { "/" + $0.parts(separatedBy: "/").joined(separator: "/") }
            .map { path in path.after("/var/run/").map { "/run/" + $0 } ?? path }
            .map { path in path.after("/var/lock/").map { "/run/lock/" + $0 } ?? path }
    }

    private static func directories(of job: ImportedJob) -> [(String, InputLine)] {
        [("runtime_directory", "/run/"), ("state_directory", "/var/lib/")].flatMap { name, parent in
            job.fields[name].map { field in field.value.texts.map { (parent + $0, field.line) } }
                ?? []
        }
            + (job.fields["pid_file"].map {
                [(Self.paths(in: $0.value.texts[0]).first ?? "", $0.line)]
            } ?? [])
    }

    private static func isLocalFile(_ path: String) -> Bool {
        (path.hasSuffix(".pid") || Self.localDirectories.contains(where: path.hasPrefix))
            && !path.hasPrefix("/run/systemd/") && !path.hasSuffix(".log")
            && !path.hasSuffix(".sock")
    }

    private static func warnOfLocalProcesses(_ job: inout ImportedJob) {
        guard let line = job.command?.line else { return }
        let reachesOthers = job.invokedCommands.contains { command in
            ["pkill", "killall", "pidof", "pgrep", "supervisorctl"].contains(command.name)
                || command.name == "kill" && job.isScheduled
        }
        guard reachesOthers else { return }
        job.warn(
            line,
            "The command finds only the processes of the job's own host. To reach another job, use "
                + "'holdfast signal' or 'holdfast restart'.")
    }

    // MARK: Locks

    /// Returns the lock files that a job names, or else the programs that appear to take a lock.
    private static func locks(of job: ImportedJob, _ paths: [(String, InputLine)])
        -> [(String, InputLine)]
    {
        guard let line = job.command?.line else { return [] }
        let commands = job.invokedCommands
        let lockers = commands.filter(\.appearsToLock)
        let programs = Set(commands.map { $0.words[0] })
        let operands = lockers.compactMap { command in
            command.words.dropFirst().first { !$0.hasPrefix("-") && Double($0) == nil }
        }.filter { !programs.contains($0) }
        let directory =
            commands.last { $0.name == "cd" }?.words.last
            ?? job.fields["directory"]?.value.texts.first ?? ""
        let files =
            paths.filter { !programs.contains($0.0) && Self.mentionsLock($0.0) }.map(\.0)
            + operands.map { name in
                Self.paths(in: name).first
                    ?? (directory.hasPrefix("/") ? Self.paths(in: directory + "/" + name)[0] : name)
            }
        let names = files.isEmpty ? lockers.map(\.name) : files
        return Set(names).map { ($0, line) }
    }

    static func mentionsLock(_ text: String) -> Bool {
        text.lowercased().parts(separatedBy: "/._-").contains { word in
            ["lck", "flock", "setlock", "withlock", "dotlockfile", "mutex"].contains(word)
                || word.hasPrefix("lock") && word != "lockout" && word != "lockdown"
                || word.hasSuffix("lock") && !word.hasSuffix("block")
                    && !word.hasSuffix("clock") && !word.hasSuffix("unlock")
        }
    }

    /// Adds a cluster-wide lock to the jobs that share a lock file, or warns if one cannot have it.
    private static func convertLock(
        _ name: String, of users: [Int: InputLine], in jobs: inout [ImportedJob]
    ) {
        let isShared = users.count > 1 || users.keys.contains { jobs[$0].isTemplate }
        guard isShared, !name.contains(ImportedJob.instanceMarker) else {
            for (index, line) in users {
                jobs[index].note(
                    line,
                    "Runs of one job never overlap. A lock file excludes other programs only on "
                        + "the same host.")
            }
            return
        }
        let commands = users.keys.compactMap { Self.locking(jobs[$0], file: name) }
        guard commands.count == users.count else {
            for (index, line) in users {
                jobs[index].warn(
                    line,
                    "Several jobs share a lock, but each host has its own lock file, so they can "
                        + "now overlap. Run each command under 'holdfast lock NAME --'.")
            }
            return
        }
        for ((index, line), command) in zip(users, commands) {
            jobs[index].setCommand(command, line)
            jobs[index].note(
                line,
                "Several jobs share this lock file, and can now run on different hosts, so "
                    + "'holdfast lock' keeps them apart. It exits with 75 if it gives up waiting. "
                    + "Other users who may take locks can delay the job by taking this one.")
        }
    }

    /// Returns a job's command under `holdfast lock`, if all of it runs under a plain `flock FILE`.
    private static func locking(_ job: ImportedJob, file: String) -> ImportedCommand? {
        guard job.isScheduled, case .command(let command)? = job.command?.value else { return nil }
        let words = if case .shell(let line) = command { line.words } else { command.texts }
        let path = job.fields["env.PATH"]?.value.texts.first?.parts(separatedBy: ":")
        guard path?.contains(where: ["/usr/bin", "/bin"].contains) != false else { return nil }
        guard words.first?.fileName == "flock", let position = words.firstIndex(of: file),
            file.hasPrefix("/"), file.utf8.allSatisfy({ $0.isWordByte || "/.-".utf8.contains($0) })
        else { return nil }
        var (options, wait) = (words[1..<position], [String]())
        while let option = options.popFirst() {
            switch option {
            case "-x", "-e", "--exclusive": break
            case "-n", "-xn", "-nx", "--nb", "--nonblock": wait = ["--timeout", "0"]
            case "-w", "--wait", "--timeout":
                guard let seconds = options.popFirst().flatMap({ UInt32($0) }) else { return nil }
                wait = ["--timeout", "\(seconds)s"]
            default: return nil
            }
        }
        let prefix = ["holdfast", "lock", "files" + file] + wait + ["--"]
        guard case .shell(let line) = command else { return .arguments(prefix + words) }
        return .shell(prefix.joined(separator: " ") + " " + line)
    }
}

extension InvokedCommand {
    /// Whether the program's name suggests that it runs its arguments under a lock.
    var appearsToLock: Bool { self.words.count > 1 && SharedMachineCheck.mentionsLock(self.name) }
}
