import HoldfastCore
import HoldfastNode
import HoldfastRecords

/// Ends the keys of a template that was stopped, restarted or deleted, and forgets unused failed keys (C38).
///
/// It also notes in the template whether its keys work (C37). The first live voter does this work. Its cached template may be older than a key, so a quorum read decides.
struct TemplateKeyController: Controller {
    /// A key as it was cached before its template was read.
    struct Suspect: Sendable {
        let key: Key
        let token: Token
        let spec: JobSpec
        let isHeld: Bool

        func isObsolete(under template: KeyRecord?) -> Bool {
            (self.isHeld ? template?.keepsRunning(self.spec) : template?.starts(self.spec)) != true
        }
    }

    /// A request for a template, which is a read if it has suspects.
    struct Tag: Sendable {
        /// It is `nil` for a note, whose response does not matter.
        let template: Key?
        var suspects: [Suspect] = []
    }

    static let maxInFlight = 64

    private let retention: Duration
    /// The templates that may have keys.
    private var templates: Set<Key> = []
    /// The number of requests without a response, for each template.
    private var outstandingCounts: [Key: Int] = [:]
    /// The keys that a read has shown to be obsolete, by template.
    private var obsolete: [Key: [Suspect]] = [:]

    /// The definitions of the latest key of each template that has ended well, and that has failed.
    private var results: [Key: [Bool: JobSpec]] = [:]

    init(retention: Duration) { self.retention = retention }

    var interval: Duration? { self.templates.isEmpty ? nil : .seconds(2) }

    mutating func observe(_ update: Learner.Update) -> Bool {
        guard case .key(let key, let before, let now) = update else { return false }
        if now.record.isTemplateKey, let template = key.template { self.templates.insert(template) }
        if let before, before.isTemplateKey, before.holder != nil, now.record.holder == nil,
            let template = key.template, let status = now.record.lastOutcome?.status
        {
            let hasFailed = now.record.isFailedTemplateKey
            let hasWorked = before.holder?.isReady == true && status != .interrupted
            if hasFailed || hasWorked {
                self.results[template, default: [:]][!hasFailed] = before.job?.spec
            }
            return hasFailed
        }
        return before?.isTemplate == true && before?.job != now.record.job
    }

    mutating func receive(_ response: NodeResponse, for tag: Tag) -> Bool {
        guard let name = tag.template else { return false }
        let count = self.outstandingCounts[name, default: 1] - 1
        self.outstandingCounts[name] = count > 0 ? count : nil
        guard !tag.suspects.isEmpty, case .chosen(let template) = response else { return false }
        self.obsolete[name] = tag.suspects.filter { $0.isObsolete(under: template) }
        return true
    }

    mutating func reconcile(_ cache: ClusterCache, at now: EventTime) -> [ControllerRequest<Tag>] {
        let obsolete = exchange(&self.obsolete, with: [:])
        self.templates = self.templates.filter {
            cache.templateKeys[$0].map { !$0.held.isEmpty || !$0.unheld.isEmpty } == true
        }
        let results = exchange(&self.results, with: [:])
        guard cache.isComplete, cache.isFirstVoter(at: now) else { return [] }
        let notes = self.templates.union(results.keys).sorted().compactMap {
            self.note(on: $0, results[$0] ?? [:], cache, at: now)
        }
        return notes
            + self.templates.sorted().flatMap { template -> [ControllerRequest<Tag>] in
                guard self.outstandingCounts[template] == nil,
                    let index = cache.templateKeys[template]
                else { return [] }
                let expired = index.unheld.sorted().compactMap { key -> (Key, Token)? in
                    guard let cached = cache.keys[key],
                        now.clocks.voterElapsed(since: cached.learnedAt) > self.retention
                            + cached.record.delay
                    else { return nil }
                    return (key, cached.record.token)
                }
                var requests = (obsolete[template]?.map { ($0.key, $0.token) } ?? expired).map {
                    ControllerRequest.node(
                        .change($0, .automatic(.forget($1))), Tag(template: template))
                }
                let suspects =
                    obsolete[template] == nil ? Self.suspects(of: template, index, cache) : []
                if !suspects.isEmpty {
                    requests.append(
                        .node(.read(template), Tag(template: template, suspects: suspects)))
                }
                self.outstandingCounts[template] = requests.isEmpty ? nil : requests.count
                return requests
            }
    }

    /// Returns the request that tells a template something new about the keys of its present revision.
    private func note(
        on template: Key, _ results: [Bool: JobSpec], _ cache: ClusterCache, at now: EventTime
    ) -> ControllerRequest<Tag>? {
        guard let record = cache.keys[template]?.record, let spec = record.specForKeys,
            let release = record.job?.revision?.lineage.release,
            AutomaticJobChange.noteKey(release: release, hasWorked: true).affects(record)
        else { return nil }
        let index = cache.templateKeys[template]
        let time = cache.clusterTime(at: now)
        let hasWorked =
            results[true] == spec
            || (index?.held[spec] ?? []).contains {
                cache.keys[$0]?.record.revisionStatus(tasks: nil, at: time) == .good
            }
        let hasFailed =
            results[false] == spec
            || (index?.failed ?? []).contains { cache.keys[$0]?.record.job?.spec == spec }
        let change = AutomaticJobChange.noteKey(release: release, hasWorked: hasWorked)
        guard hasWorked || hasFailed, change.affects(record) else { return nil }
        return .node(.change(template, .automatic(change)), Tag(template: nil))
    }

    private static func suspects(of template: Key, _ index: TemplateKeyIndex, _ cache: ClusterCache)
        -> [Suspect]
    {
        let cached = cache.keys[template]?.record
        // mutant c38KeysOfStoppedTemplateEnd: [Key]()
        let held = index.held.flatMap { cached?.keepsRunning($0) == true ? [] : $1 }
        return (held + index.unheld).sorted().compactMap { key in
            guard let record = cache.keys[key]?.record, let spec = record.job?.spec,
                record.holder == nil || record.shouldRun
            else { return nil }
            let suspect = Suspect(
                key: key, token: record.token, spec: spec, isHeld: record.holder != nil)
            return suspect.isObsolete(under: cached) ? suspect : nil
        }
    }
}
