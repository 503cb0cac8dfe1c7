import HoldfastAPI
import HoldfastCore
import HoldfastRecords
import HoldfastServer
import HoldfastSpec

/// The prerequisites of a set of jobs, the hosts that need them, and those hosts' answers so far.
struct PrerequisiteSurvey: Sendable {
    typealias Problem = PrerequisiteQuery.Problem

    /// The properties of a job that decide how a missing prerequisite is reported.
    private struct Consumer: Hashable {
        var field: JobField
        var placement: Int
        var user: String?
    }

    /// The jobs that have the same problem on the same hosts.
    private struct Finding: Hashable {
        var prerequisite: Prerequisite
        var problem: Problem
        var field: JobField
        var hosts: [HostName]
    }

    /// The maximum number of problems of one host, and of findings in a report.
    static let maxProblemCount = 1000
    private static let maxListedJobs = 20

    /// The distinct prerequisites of the jobs that each host is eligible for.
    private(set) var questions: [HostName: [Prerequisite]] = [:]
    var problems: [HostName: [Prerequisite: Problem]] = [:]
    var uncheckedHosts: Set<HostName> = []
    private let hosts: [PlacementOrder.Candidate]
    private var keys: [Key] = []
    /// The jobs that need each prerequisite, as ascending indices of `keys`.
    private var consumers: [Prerequisite: [Consumer: [Int]]] = [:]
    /// The eligible hosts for each distinct set of required labels.
    private var placements: [Set<HostName>] = []
    /// The hosts that have a job's labels, but cannot have its floating address.
    private var addressFindings: [MissingPrerequisite] = []

    /// Creates a survey without answers.
    ///
    /// It takes time linear in the number of jobs, so it must not run on an event loop.
    init(_ jobs: [(Key, JobSpec)], hosts: [PlacementOrder.Candidate]) {
        self.hosts = hosts
        var indices: [Placement: Int] = [:]
        var needs: [Set<Prerequisite>] = []
        for (number, (key, job)) in jobs.enumerated() {
            var placement = Placement(require: job.placement.require)
            if !job.placement.addresses.isEmpty,
                self.addressFindings.count < Self.maxProblemCount
            {
                let matching = hosts.filter { PlacementOrder.isEligible($0, placement) }
                self.addressFindings += Self.findings(
                    for: job.placement.addresses, of: key, on: matching)
            }
            placement.addresses = job.placement.addresses
            let index = indices[placement] ?? needs.count
            if index == needs.count {
                indices[placement] = index
                needs.append([])
                let eligible = hosts.filter { PlacementOrder.isEligible($0, job.placement) }
                self.placements.append(Set(eligible.map(\.host)))
            }
            self.keys.append(key)
            for use in job.prerequisites {
                needs[index].insert(use.prerequisite)
                let consumer = Consumer(field: use.field, placement: index, user: job.user)
                self.consumers[use.prerequisite, default: [:]][consumer, default: []].append(number)
            }
        }
        // Hosts that are eligible for the same jobs share one list.
        let groups = Dictionary(grouping: hosts.map(\.host)) { host in
            self.placements.indices.filter { self.placements[$0].contains(host) }
        }
        for (placements, hosts) in groups where !placements.isEmpty {
            let list = Array(Set(placements.lazy.flatMap { needs[$0] }))
            for host in hosts { self.questions[host] = list }
        }
        self.uncheckedHosts = Set(self.questions.keys)
    }

    private static func findings(
        for addresses: [IPPrefix], of key: Key, on hosts: [PlacementOrder.Candidate]
    )
        -> [MissingPrerequisite]
    {
        Dictionary(grouping: hosts) { AddressOffer($0.labels).refusal(of: addresses) }.compactMap {
            cause, hosts in
            guard let cause else { return nil }
            let names = hosts.map(\.host.text).sorted()
            let list = Self.list(names, of: names.count, showing: 5)
            return MissingPrerequisite(
                jobs: [key.text], jobCount: 1, hosts: names, field: JobField.address.rawValue,
                text: "job '\(key)' cannot run on \(list): \(cause)",
                hint:
                    "check the address, the network and the host configuration on \(list), or restrict "
                    + "the job to other hosts with 'hosts.require'")
        }.sorted { $0.text < $1.text }
    }

    /// Returns a problem if every eligible host that has answered lacks one of these prerequisites of a job.
    func commonProblem(with prerequisites: [Prerequisite], of job: JobSpec) -> String? {
        let problems = self.hosts.filter { PlacementOrder.isEligible($0, job.placement) }.map {
            candidate in
            let found = self.problems[candidate.host] ?? [:]
            return (
                host: candidate.host, text: prerequisites.lazy.compactMap { found[$0]?.text }.first
            )
        }.filter { $0.text != nil || !self.uncheckedHosts.contains($0.host) }
        return problems.allSatisfy { $0.text != nil } ? problems.first?.text : nil
    }

    private static func list(_ names: [String], of total: Int, showing limit: Int) -> String {
        names.prefix(limit).joined(separator: ", ")
            + (total > limit ? " and \(total - limit) more" : "")
    }

    /// Returns the findings, with the details that `redaction` permits, or all if it is `nil`.
    func report(for redaction: RedactionPolicy?) -> PrerequisiteReport {
        var hostsByProblem: [Prerequisite: [Problem: [HostName]]] = [:]
        for (host, problems) in self.problems {
            for (prerequisite, problem) in problems {
                hostsByProblem[prerequisite, default: [:]][problem, default: []].append(host)
            }
        }
        var findings: [Finding: (jobs: [Int], count: Int, isRedacted: Bool)] = [:]
        for (prerequisite, problems) in hostsByProblem {
            for (consumer, jobs) in self.consumers[prerequisite] ?? [:] {
                let isRedacted = redaction.map { !$0.seesSecrets && !$0.owns(jobOf: consumer.user) }
                for (problem, lacking) in problems {
                    let hosts = lacking.filter(self.placements[consumer.placement].contains)
                        .sorted()
                    guard !hosts.isEmpty else { continue }
                    let finding = Finding(
                        prerequisite: prerequisite, problem: problem, field: consumer.field,
                        hosts: hosts)
                    var found = findings[finding] ?? ([], 0, false)
                    let first = (found.jobs + jobs.prefix(Self.maxListedJobs)).sorted()
                    found.jobs = Array(first.prefix(Self.maxListedJobs))
                    found.count += jobs.count
                    found.isRedacted = found.isRedacted || isRedacted == true
                    findings[finding] = found
                }
            }
        }
        var report = PrerequisiteReport()
        report.uncheckedHosts = self.uncheckedHosts.sorted().map(\.text)
        report.missing = findings.sorted {
            ($0.value.jobs[0], $0.key.problem.text, $0.key.field.rawValue)
                < ($1.value.jobs[0], $1.key.problem.text, $1.key.field.rawValue)
        }
        .prefix(Self.maxProblemCount).map { finding, found in
            Self.describe(
                finding, jobs: found.jobs.map { self.keys[$0].text }, count: found.count,
                isRedacted: found.isRedacted)
        }
        report.missing += self.addressFindings
        return report
    }

    private static func describe(
        _ finding: Finding, jobs: [String], count: Int, isRedacted: Bool
    ) -> MissingPrerequisite {
        let names = finding.hosts.map(\.text)
        let hosts = Self.list(names, of: names.count, showing: 5)
        let subject =
            (count == 1 ? "job " : "jobs ")
            + Self.list(jobs.map { "'\($0)'" }, of: count, showing: 3)
        let optionalFields: [JobField] = [.onFailure, .onRecovery, .reload, .stop]
        let effect =
            optionalFields.contains(finding.field)
            ? "cannot use '\(finding.field.rawValue)'" : "cannot run"
        let (noun, remedy) = Self.advice(for: finding)
        var cause = finding.problem.text
        if [.preStart, .ready, .health, .envFile, .capabilities].contains(finding.field) {
            cause = "\(finding.field.rawValue): \(cause)"
        }
        var hint = "\(remedy) on \(hosts), or restrict the job to other hosts with 'hosts.require'"
        if isRedacted, let noun {
            cause =
                "\(noun) in '\(finding.field.rawValue)' is "
                + (finding.problem.isForbidden ? "not allowed" : "missing or unusable")
            hint = "run 'holdfast status' as root for the details"
        }
        return MissingPrerequisite(
            jobs: jobs, jobCount: count, hosts: names, field: finding.field.rawValue,
            text: "\(subject) \(effect) on \(hosts): \(cause)", hint: hint)
    }

    /// Returns the remedy for a finding, and a noun that replaces its text if that is sensitive.
    private static func advice(for finding: Finding) -> (noun: String?, remedy: String) {
        let advice: (noun: String?, remedy: String) =
            switch finding.prerequisite {
            case .user, .account: (nil, "create the user")
            case .group: (nil, "create the group")
            case .variable: ("a variable", "allow the variable")
            case .directory: (nil, "create or mount the directory")
            case .program("podman", _, _): (nil, "install Podman")
            case .program, .scriptProgram: ("the program", "install the program")
            case .file where finding.field != .envFile: ("a volume", "create or mount the volume")
            case .file: ("a file", "create the file")
            case .sharedFile: (nil, "give the job its own 'user'")
            case .networkState: (nil, "mount a network file system there")
            case .controller:
                (nil, "enable the controller for the guard's cgroup ('Delegate=yes' in systemd)")
            }
        return finding.problem.isForbidden ? (advice.noun, "change the host configuration") : advice
    }
}
