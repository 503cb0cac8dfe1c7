internal import HoldfastCore
internal import HoldfastRecords

/// The codec for the settings that make a job a queue.
///
/// Under `queues` in a jobs file, these settings are at the same level as the job's other fields.
extension JobFieldCodec {
    static let queueSubfields = [
        "concurrency", "retries", "backoff", "timeout", "retention", "delivery", "lost_retries",
        "lost_backoff", "rate_limit",
    ]
    /// The job fields that are not allowed in a queue.
    static let disallowedInQueues: [JobField] = [
        .number, .port, .socket, .start, .schedule, .restart, .expect, .alertAfter,
        .reload, .pidFile, .dependsOn, .runtimeDirectory, .clusterAlerts, .extraPorts, .address,
        .maxInstances, .type,
    ]

    static var queue: Self {
        Self(
            read: { node, job, diagnostics in
                job.spec.queue = Self.parseQueuePolicy(node, &diagnostics)
            },
            write: { spec, _ in spec.queue.map { .mapping(Self.subfields(of: $0)) } },
            // A command in `defaults` is meant for jobs.
            overrides: Self.disallowedInQueues + [.command, .shell])
    }

    private static func parseQueuePolicy(_ node: YAMLNode, _ diagnostics: inout DiagnosticCollector)
        -> QueuePolicy
    {
        let table = YAMLFieldTable(
            node, of: "a queue", known: Self.queueSubfields, &diagnostics)
        func count(_ name: String, _ range: ClosedRange<Int64>) -> UInt16? {
            table[name].flatMap { diagnostics.parseInteger($0, of: name, in: range) }.map {
                UInt16($0)
            }
        }
        func duration(_ node: YAMLNode?, _ name: String, from minimum: Duration) -> Duration? {
            node.flatMap {
                diagnostics.parseDuration($0, of: name, in: minimum...Limits.jobDuration)?.value
            }
        }
        var queue = QueuePolicy()
        queue.concurrency =
            count("concurrency", 1...Int64(QueuePolicy.slotLimit)) ?? queue.concurrency
        queue.retries = count("retries", 0...1000) ?? queue.retries
        queue.timeout = duration(table["timeout"], "timeout", from: .seconds(1))
        queue.retention =
            duration(table["retention"], "retention", from: .seconds(1)) ?? queue.retention
        var (delayNode, maxDelayNode) = (table["backoff"], YAMLNode?.none)
        if let node = delayNode, case .mapping = node.content {
            let backoff = YAMLFieldTable(
                node, of: "backoff", known: ["delay", "max_delay"], &diagnostics)
            (delayNode, maxDelayNode) = (backoff["delay"], backoff["max_delay"])
        }
        queue.delay = duration(delayNode, "backoff", from: .zero) ?? queue.delay
        queue.lostRetries = count("lost_retries", 0...1000) ?? queue.lostRetries
        queue.lostDelay =
            duration(table["lost_backoff"], "lost_backoff", from: .zero)
            ?? (delayNode == nil ? queue.lostDelay : queue.delay)
        queue.maximumDelay =
            duration(maxDelayNode, "max_delay", from: queue.delay)
            ?? max(queue.delay, queue.maximumDelay)
        let words = QueuePolicy.Delivery.allCases.map { ($0.keyword, $0) }
        queue.delivery =
            table["delivery"].flatMap { diagnostics.parseChoice($0, of: "delivery", among: words) }
            ?? queue.delivery
        queue.rateLimit = table["rate_limit"].flatMap { Self.parseRateLimit($0, &diagnostics) }
        return queue
    }

    /// Parses `COUNT/PERIOD`, where the period is a duration or only its unit, as in `10/s`.
    private static func parseRateLimit(_ node: YAMLNode, _ diagnostics: inout DiagnosticCollector)
        -> RateLimit?
    {
        guard let text = diagnostics.parseString(node, of: "rate_limit") else { return nil }
        let parts = text.value.split(separator: "/", omittingEmptySubsequences: false)
        if parts.count == 2, let count = UInt32(parts[0]), RateLimit.counts.contains(count),
            let first = parts[1].first,
            let period = try? DurationFormat.parse((first.isLetter ? "1" : "") + parts[1]),
            RateLimit.periods.contains(period)
        {
            return RateLimit(count: count, period: period)
        }
        diagnostics.report(
            text.position,
            "'rate_limit' is \(quoted(text.value)); write COUNT/PERIOD, such as 100/1m, with a "
                + "count from 1 to \(RateLimit.counts.upperBound) and a period from 1s to 31d")
        return nil
    }

    private static func subfields(of queue: QueuePolicy) -> [(String, YAMLNode)] {
        func duration(_ duration: Duration) -> YAMLNode { .plain(DurationFormat.format(duration)) }
        let parts: [YAMLNode?] = [
            .plain("\(queue.concurrency)"), .plain("\(queue.retries)"),
            .mapping([
                ("delay", duration(queue.delay)), ("max_delay", duration(queue.maximumDelay)),
            ]),
            queue.timeout.map(duration), duration(queue.retention), .string(queue.delivery.keyword),
            .plain("\(queue.lostRetries)"), duration(queue.lostDelay),
            queue.rateLimit.map { .string($0.description) },
        ]
        return zip(Self.queueSubfields, parts).compactMap { name, part in part.map { (name, $0) } }
    }
}

extension QueuePolicy.Delivery {
    fileprivate var keyword: String { self == .atLeastOnce ? "at least once" : "at most once" }
}

extension YAMLNode {
    private var pairs: [Pair] { if case .mapping(let pairs) = self.content { pairs } else { [] } }

    /// Converts an entry under `queues` to a job definition, with the queue settings nested under
    /// `queue`.
    ///
    /// Returns `nil` after reporting an error.
    func queueAsJob(_ diagnostics: inout DiagnosticCollector) -> Self? {
        let jobFields = JobField.allCases.filter { $0 != .queue }.map(\.rawValue)
        let rejected: [String: YAMLFieldRejection] = [
            "workers": .synonymFor("concurrency"),
            "rate": .synonymFor("rate_limit"),
            "on_lost": .synonymFor("delivery"),
        ]
        guard
            YAMLFieldTable(
                self, of: "a queue", known: JobFieldCodec.queueSubfields + jobFields,
                rejected: rejected,
                &diagnostics
            ).isValid
        else { return nil }
        return self.nestingSettings(under: .queue)
    }

    /// Returns this mapping with everything but the job fields nested under `field`.
    func nestingSettings(under field: JobField) -> Self {
        let settings = Self(.mapping(self.pairs.filter { $0.field == nil }), at: self.position)
        return Self(
            .mapping(
                [Pair(key: .string(field.rawValue), value: settings)]
                    + self.pairs.filter { $0.field != nil }),
            at: self.position)
    }

    /// Returns this job definition with the settings under `field` moved to the top level.
    func flattening(_ field: JobField) -> Self {
        Self(
            .mapping(self.pairs.flatMap { $0.field == field ? $0.value.pairs : [$0] }),
            at: self.position)
    }
}
