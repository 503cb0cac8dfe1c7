import HoldfastAPI
import HoldfastCore
import HoldfastRunCore
import HoldfastSpec

extension MissingPrerequisite {
    /// Describes a problem that some jobs have on some hosts.
    init(
        _ problem: PrerequisiteQuery.Problem, on hosts: [HostName], jobs: [String], count: Int,
        isRedacted: Bool
    ) {
        let names = hosts.map(\.text)
        let hosts = PrerequisiteSurvey.list(names, of: names.count, showing: 5)
        let subject =
            (count == 1 ? "job " : "jobs ")
            + PrerequisiteSurvey.list(jobs.map { "'\($0)'" }, of: count, showing: 3)
        let field = problem.field.rawValue
        let effect = problem.isFatal ? "cannot run" : "cannot use '\(field)'"
        var cause = problem.cause
        var hint = "\(problem.remedy) on \(hosts)"
        if problem.obstacle != .lostState {
            hint += ", or restrict the job to other hosts with 'hosts.require'"
        }
        if isRedacted, let noun = problem.sensitiveNoun {
            cause =
                "\(noun) in '\(field)' is "
                + (problem.obstacle == .forbidden ? "not allowed" : "missing or unusable")
            hint = "run 'holdfast status' as root for the details"
        }
        self.init(
            jobs: jobs, jobCount: count, hosts: names, field: field,
            text: "\(subject) \(effect) on \(hosts): \(cause)", hint: hint)
    }
}

extension PrerequisiteQuery.Problem {
    private static let programFields: Set<JobField> = [
        .command, .preStart, .ready, .health, .reload, .stop, .onFailure, .onRecovery,
    ]

    /// The text, after the name of the field if a reader could not tell that.
    var cause: String {
        let isNamed =
            [.preStart, .ready, .health].contains(self.field)
            || (self.field == .envFile && self.isAbsence)
        return isNamed ? "\(self.field.rawValue): \(self.text)" : self.text
    }

    /// The noun that replaces the text, if that shows a part of the job that not everybody may see.
    fileprivate var sensitiveNoun: String? {
        if Self.programFields.contains(self.field) { return "the program" }
        return [.env: "a variable", .envFile: "a file", .container: "a program or a volume"][
            self.field]
    }

    fileprivate var remedy: String {
        switch self.obstacle {
        case .forbidden: return "change the host configuration"
        case .denied: return "correct the owner or the permissions"
        case .sharedAccount: return "give the job its own 'user'"
        case .localDisk: return "mount a network file system there"
        case .lostState: return "stop the job, and restore the directory"
        case .missing, .invalid: break
        }
        if Self.programFields.contains(self.field) { return "install the program" }
        let remedies: [JobField: String] = [
            .user: "create the user", .group: "create the group",
            .directory: "create or mount the directory",
            .envFile: self.isAbsence ? "create the file" : "correct the file",
            .container: "provide what is missing",
            .limits: "enable the controller for the guard's cgroup ('Delegate=yes' in systemd)",
        ]
        return remedies[self.field] ?? "correct that"
    }
}
