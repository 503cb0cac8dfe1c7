internal import HoldfastCore

/// Removes the rights from an imported job that the author of its files does not have.
///
/// An administrator usually applies the result, so no host would limit the job.
struct ImportRightsLimit {
    private let user: String
    private let host: ImportHostFacts
    private let advice: String

    /// Limits a job to the rights of `--user`, or else of the user who controls its files.
    static func apply(to job: inout ImportedJob, _ context: ImportContext) {
        let (options, lines) = (context.options, [job.origin] + job.fields.values.map(\.line))
        let owners = Set(lines.flatMap(context.authors(of:))).sorted()
        guard let user = options.user ?? owners.first ?? job.serviceManagerUser, user != "root",
            options.host.account(user)?.user != 0
        else { return }
        let option = options.format == .crontab ? "--system --user root" : "--user root"
        let limit = Self(
            user: user, host: options.host,
            advice: "The job has only the rights of the user \(user). If you trust the file with "
                + "more, import it with \(option).")
        if options.user == nil, owners.count > 1 {
            job.disable(
                job.origin, "Its settings come from files of several users. " + limit.advice)
        }
        limit.limitAccount(of: &job)
        for (path, field) in job.fields.sorted(by: { $0.value.order < $1.value.order }) {
            limit.limit(path, field, of: &job)
        }
    }

    private func limitAccount(of job: inout ImportedJob) {
        let field = job.fields["user"]
        let name = field?.value.texts.first
        let id = name.flatMap(self.host.account)?.user
        guard name != self.user, id == nil || id != self.host.account(self.user)?.user else {
            return
        }
        let line = field?.line ?? job.origin
        job.set("user", self.user, line)
        job.warn(line, "The job does not run as \(name ?? "the default user"). " + self.advice)
        if let home = name.flatMap(self.host.home), let own = self.host.home(self.user),
            job.fields["directory"]?.value.texts == [home]
        {
            job.fields["directory"]?.value = .text(own)
        }
    }

    private func limit(_ path: String, _ field: ImportedJob.Field, of job: inout ImportedJob) {
        if case .hook(let command, asRoot: true) = field.value {
            job.fields[path]?.value = .hook(command, asRoot: false)
            return job.warn(field.line, "The command does not run as root. " + self.advice)
        }
        let texts = field.value.texts
        let kept = texts.filter { self.permits($0, in: path) }
        guard kept != texts else { return }
        job.fields[path]?.value = .list(kept)
        if kept.isEmpty { job.fields[path] = nil }
        job.warn(
            field.line, "The setting '\(path)' was left out, in whole or in part. " + self.advice)
    }

    /// Returns whether the user could have one value of a field without root's help.
    private func permits(_ value: String, in path: String) -> Bool {
        switch path {
        case "group":
            let groups = self.host.account(self.user)?.groups ?? []
            return self.host.groupID(value).map(groups.contains) ?? (value == self.user)
        case "capabilities": return false
        case "nice": return !value.hasPrefix("-")
        case "env_file":
            // The runner reads a file as the job's user if that user controls a part of its path.
            let file = value.after("-") ?? value
            let home = self.host.home(self.user).flatMap { home in
                self.host.permissions(home)?.user == 0 ? nil : home
            }
            return self.host.isReadable(file, by: self.user)
                || home.map { file.hasPrefix($0 + "/") } == true
        default:
            if let name = path.after("ulimits.") {
                return Self.amount(value.cut(at: ":")?.1 ?? value) <= self.host.hardLimits[name]
                    ?? 0
            }
            return !RunPlan.Directory.Kind.allCases.contains { $0.names.field == path }
        }
    }

    /// Returns the number for a text such as `64K`, or the maximum for `unlimited`.
    private static func amount(_ text: String) -> UInt64 {
        let power = ["K", "M", "G"].firstIndex(where: text.hasSuffix).map { $0 + 1 } ?? 0
        guard let number = UInt64(text.dropLast(power == 0 ? 0 : 1)) else { return .max }
        let (product, overflow) = number.multipliedReportingOverflow(by: 1 << (10 * power))
        return overflow ? .max : product
    }
}
