import HoldfastAPI
import HoldfastCore
import HoldfastRecords
import HoldfastServer
import HoldfastSpec

/// The launches of a set of jobs, the hosts that may perform them, and those hosts' answers so far.
struct PrerequisiteSurvey: Sendable {
    typealias Problem = PrerequisiteQuery.Problem

    /// The properties of a job that decide how a problem of its launch is reported.
    private struct Consumer: Hashable {
        var placement: Int
        var user: String?
    }

    /// The jobs that have the same problem on the same hosts.
    private struct Finding: Hashable {
        var problem: Problem
        var hosts: [HostName]
    }

    /// The maximum number of launches with problems on one host, and of findings in a report.
    static let maxProblemCount = 1000
    private static let maxListedJobs = 20

    /// The distinct launches of the jobs that each host is eligible for.
    private(set) var questions: [HostName: [RehearsedLaunch]] = [:]
    /// The launches that have problems.
    private(set) var problems: [HostName: [RehearsedLaunch: [Problem]]] = [:]
    var uncheckedHosts: Set<HostName> = []
    /// The key, the launch and the index in `placements` of each job.
    private var jobs: [(key: Key, launch: RehearsedLaunch, placement: Int)] = []
    /// The jobs that have each launch, as ascending indices of `jobs`.
    private var consumers: [RehearsedLaunch: [Consumer: [Int]]] = [:]
    /// The eligible hosts for each distinct set of required labels.
    private var placements: [Set<HostName>] = []
    /// The placements in which each launch has no problem on some host.
    private var passes: [RehearsedLaunch: Set<Int>] = [:]
    /// The hosts that have a job's labels, but cannot have its floating address.
    private var addressFindings: [MissingPrerequisite] = []

    /// Creates a survey without answers.
    ///
    /// It takes time linear in the number of jobs, so it must not run on an event loop.
    init(_ jobs: [(Key, JobSpec)], hosts: [PlacementOrder.Candidate]) {
        var indices: [Placement: Int] = [:]
        var needs: [Set<RehearsedLaunch>] = []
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
            let launch = needs[index].insert(RehearsedLaunch(job)).memberAfterInsert
            self.jobs.append((key, launch, index))
            let consumer = Consumer(placement: index, user: job.user)
            self.consumers[launch, default: [:]][consumer, default: []].append(number)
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

    /// Creates a survey of one host, whether or not it is eligible.
    init(_ jobs: [(Key, JobSpec)], on host: HostName) {
        let unrestricted = jobs.map { key, spec in
            var spec = spec
            spec.placement = Placement()
            return (key, spec)
        }
        self.init(unrestricted, hosts: [.init(host: host, labels: [])])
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

    static func list(_ names: [String], of total: Int, showing limit: Int) -> String {
        names.prefix(limit).joined(separator: ", ")
            + (total > limit ? " and \(total - limit) more" : "")
    }

    mutating func record(_ problems: [Problem], of launch: RehearsedLaunch, on host: HostName) {
        guard problems.isEmpty else { return self.problems[host, default: [:]][launch] = problems }
        for consumer in (self.consumers[launch] ?? [:]).keys
        where self.placements[consumer.placement].contains(host) {
            self.passes[launch, default: []].insert(consumer.placement)
        }
    }

    /// Reports a host's answers to an earlier survey in place of those that are still awaited.
    mutating func adoptAnswers(of host: HostName, from earlier: PrerequisiteSurvey) {
        self.problems[host] = earlier.problems[host]
        if !earlier.uncheckedHosts.contains(host) { self.uncheckedHosts.remove(host) }
    }

    /// Returns the problems of the job with this index on each eligible host that has reported any.
    func problems(ofJob index: Int) -> [(host: HostName, problems: [Problem])] {
        guard self.jobs.indices.contains(index) else { return [] }
        let job = self.jobs[index]
        return self.problems.keys.filter(self.placements[job.placement].contains).sorted()
            .compactMap { host in self.problems[host]?[job.launch].map { (host, $0) } }
    }

    /// Returns a problem of the job with this index, if each eligible host that has answered has such a one.
    func commonProblem(ofJob index: Int, where matches: (Problem) -> Bool) -> Problem? {
        guard self.jobs.indices.contains(index) else { return nil }
        let job = self.jobs[index]
        guard self.passes[job.launch]?.contains(job.placement) != true else { return nil }
        let found = self.problems(ofJob: index).map { $0.problems.first(where: matches) }
        return found.contains(nil) ? nil : found.first ?? nil
    }

    /// Returns the findings, with the details that `redaction` permits, or all if it is `nil`.
    func report(for redaction: RedactionPolicy?) -> PrerequisiteReport {
        var hostsByProblem: [RehearsedLaunch: [Problem: [HostName]]] = [:]
        for (host, launches) in self.problems {
            for (launch, problems) in launches {
                for problem in Set(problems) {
                    hostsByProblem[launch, default: [:]][problem, default: []].append(host)
                }
            }
        }
        var findings: [Finding: (jobs: [Int], count: Int, isRedacted: Bool)] = [:]
        for (launch, problems) in hostsByProblem {
            for (consumer, jobs) in self.consumers[launch] ?? [:] {
                let isRedacted = redaction.map { !$0.seesSecrets && !$0.owns(jobOf: consumer.user) }
                for (problem, lacking) in problems {
                    let hosts = lacking.filter(self.placements[consumer.placement].contains)
                        .sorted()
                    guard !hosts.isEmpty else { continue }
                    let finding = Finding(problem: problem, hosts: hosts)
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
            ($0.value.jobs[0], $0.key.problem.text, $0.key.problem.field.rawValue)
                < ($1.value.jobs[0], $1.key.problem.text, $1.key.problem.field.rawValue)
        }
        .prefix(Self.maxProblemCount).map { finding, found in
            MissingPrerequisite(
                finding.problem, on: finding.hosts, jobs: found.jobs.map { self.jobs[$0].key.text },
                count: found.count, isRedacted: found.isRedacted)
        }
        report.missing += self.addressFindings
        return report
    }
}
