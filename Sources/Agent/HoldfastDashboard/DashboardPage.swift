package import HoldfastAPI
internal import HoldfastCalendar
package import HoldfastCore

/// Renders one page of the dashboard from API documents.
///
/// The caller removes everything that the client may not see from the documents. The extensions in
/// `Pages` have one method for each page.
package struct DashboardPage: Sendable {
    /// A rendered page.
    package struct Response: Sendable {
        /// The HTTP status code.
        package var status: Int
        /// The HTML document, in UTF-8.
        package var html: [UInt8]
    }

    /// The state of the cluster that every page shows or selects its rows from.
    package struct Cluster: Sendable {
        package var status: StatusDocument
        package var hosts: HostList
        /// The jobs and queues, sorted by key.
        package var jobs: [JobSummary]
        /// The queues, followed by the deleted queues that still have unfinished tasks.
        package var queues: [JobSummary]
        /// The locks, sorted by key.
        package var locks: [JobSummary]
        /// Whether the host knows all keys.
        package var isComplete: Bool

        package init(
            status: StatusDocument, hosts: HostList, keys: [JobSummary], deletedQueues: [Key] = [],
            isComplete: Bool = true
        ) {
            self.status = status
            self.hosts = hosts
            self.jobs = keys.filter { $0.kind != .lock }
            self.queues =
                keys.filter { $0.kind == .queue }
                + deletedQueues.map {
                    JobSummary(key: $0, kind: .queue, state: .unknown, host: nil, description: nil)
                }
            self.locks = keys.filter { $0.kind == .lock }
            self.isComplete = isComplete
        }
    }

    package let cluster: Cluster
    /// The address of the page, without the parameters that `holdfast ui` adds.
    package var url: DashboardURL
    let now: WallTime
    /// Whether the page has buttons.
    let hasControls: Bool
    private let notice: String?
    private let error: String?

    /// Prepares a page.
    ///
    /// The page has buttons, and shows the result of the last action, only if the client `mayWrite`
    /// and `url` has the parameter `controls`.
    package init(_ cluster: Cluster, url: DashboardURL, mayWrite: Bool, now: WallTime) {
        self.cluster = cluster
        self.url = url.with("controls", nil).with("notice", nil).with("error", nil)
        self.now = now
        self.hasControls = mayWrite && url["controls"] != nil
        self.notice = self.hasControls ? url["notice"] : nil
        self.error = self.hasControls ? url["error"] : nil
    }

    /// Returns the page that explains an error.
    package func failure(_ failure: APIFailure) -> Response {
        var response = self.render(
            "error", title: "Error", section: nil,
            ["summary": failure.summary, "why": failure.why, "advice": failure.next])
        response.status = failure.status
        return response
    }

    /// Renders a template with `fields` and with the fields of the page frame.
    func render(
        _ template: String, title: String?, section: String?, refreshSeconds: Int = 5,
        _ fields: TemplateFields
    ) -> Response {
        let status = self.cluster.status
        let name = status.cluster.isEmpty ? "no cluster" : status.cluster
        let frame: TemplateFields = [
            "title": title.map { "\($0) · \(name)" } ?? name, "cluster": name,
            "sections": self.sections(current: section), "refreshSeconds": refreshSeconds,
            "notice": self.notice, "error": self.error, "caveat": self.caveat,
            "hasControls": self.hasControls, "back": self.url.description,
            "path": self.url.page, "search": self.url["q"], "servedBy": status.host,
            "version": status.version, "clock": self.text(self.now),
        ]
        do {
            let html = try DashboardFiles.template(template).render(frame + fields)
            return Response(status: 200, html: html)
        } catch {
            return Response(
                status: 500, html: Array("cannot render \(template).html: \(error.reason)\n".utf8))
        }
    }

    /// A warning that the page may be wrong.
    private var caveat: String? {
        let status = self.cluster.status
        guard !status.cluster.isEmpty else { return nil }
        guard self.cluster.isComplete else {
            return "Some jobs may be missing, because \(status.host) cannot load them all."
        }
        guard status.engine?.isInToleratedOutage != true else {
            return "This page does not show the jobs and locks that have ended during the outage."
        }
        return status.quorum.ok
            ? nil : "This page may be out of date, because \(status.host) has no quorum."
    }

    private func sections(current: String?) -> [TemplateFields] {
        let failed = self.cluster.jobs.filter { $0.state == .failed }
        let sections = [
            ("", "Overview", 0), ("jobs", "Jobs", failed.count),
            ("schedules", "Schedules", failed.count { $0.kind == .schedule }),
            ("queues", "Queues", failed.count { $0.kind == .queue }), ("locks", "Locks", 0),
            ("hosts", "Hosts", self.cluster.hosts.hosts.count { $0.state == .down }),
            ("alerts", "Alerts", 0), ("events", "Events", 0),
        ]
        return sections.map { page, label, failed in
            [
                "link": DashboardURL(page).description, "label": label, "failed": failed,
                "isCurrent": page == current,
            ]
        }
    }

    // MARK: Parts of several pages

    /// Returns the fields of one form in `buttons.html`, or no form if the page is read-only.
    func button(
        _ action: String, _ label: String, for target: String, detail: String? = nil,
        question: String? = nil
    ) -> [TemplateFields] {
        guard self.hasControls else { return [] }
        return [
            [
                "action": action, "label": label, "target": target, "detail": detail,
                "question": question,
            ]
        ]
    }

    /// Returns labels and values for a list of facts, without those that have no value.
    static func facts(_ facts: [(label: String, value: String?)]) -> [TemplateFields] {
        facts.compactMap { fact in fact.value.map { ["label": fact.label, "value": $0] } }
    }

    /// Returns the rows of `event-list.html`, newest first.
    func rows(_ events: [EventDocument], showsKeys: Bool) -> [TemplateFields] {
        events.reversed().map { event in
            // The events of a queue's slots and of alert deliveries have no page to link to.
            let isLinked = event.key.map { !ReservedKeyPrefixes.contains($0) } ?? false
            let prefix = showsKeys && !isLinked ? event.key.map { $0 + " " } : nil
            return [
                "time": Timestamp.parse(event.at).map(self.absolute), "kind": event.kind,
                "tone": StateTone(eventKind: event.kind), "eventHost": event.host,
                "text": (prefix ?? "") + self.readable(event.text),
                "key": showsKeys && isLinked ? event.key : nil,
            ]
        }
    }

    // MARK: Times

    /// Returns the fields of `time.html` for a time such as `3m ago` or `in 2h 5m`.
    func relative(_ timestamp: String?) -> TemplateFields? {
        guard let timestamp, let seconds = self.seconds(since: timestamp) else { return nil }
        let text = Self.age(abs(seconds))
        return ["at": timestamp, "text": seconds < 0 ? "in \(text)" : "\(text) ago"]
    }

    /// Returns the fields of `time.html` for a date and time.
    func absolute(_ time: WallTime) -> TemplateFields {
        ["at": Timestamp.format(time), "text": self.text(time)]
    }

    /// Formats a time as `2026-07-01 02:30:00 UTC`, which `dashboard.js` converts to the browser's
    /// time zone.
    func text(_ time: WallTime) -> String {
        let timestamp = Timestamp.format(time)
        return "\(timestamp.prefix(10)) \(timestamp.dropFirst(11).prefix(8)) UTC"
    }

    /// Replaces the timestamps in a sentence of the API with the format of `text(_:)`.
    func readable(_ sentence: String) -> String {
        RelativeTimeFormatter(zone: .utc, now: self.now)
            .replacingTimestamps(in: sentence, with: self.text)
    }

    /// Formats the timestamp of a tick in its own time zone, such as `Mon 2026-07-06 04:30:00`.
    static func tickText(_ timestamp: String) -> String {
        let (date, clock) = (timestamp.prefix(10), timestamp.dropFirst(11).prefix(8))
        guard let day = Timestamp.parse("\(date)T00:00:00Z") else { return timestamp }
        // The epoch was a Thursday.
        let weekdays = ["Thu", "Fri", "Sat", "Sun", "Mon", "Tue", "Wed"]
        return "\(weekdays[Int(max(0, day.milliseconds) / 86_400_000 % 7)]) \(date) \(clock)"
    }

    func seconds(since timestamp: String) -> Double? {
        Timestamp.parse(timestamp).map { Double(self.now.milliseconds - $0.milliseconds) / 1000 }
    }

    /// Formats a duration in its two largest units, such as `2h 5m`.
    static func age(_ seconds: Double) -> String {
        let whole = Int(min(max(0, seconds), 1e12))
        func pair(_ large: Int, _ unit: String, _ small: Int, _ smallUnit: String) -> String {
            "\(large)\(unit)" + (small == 0 ? "" : " \(small)\(smallUnit)")
        }
        return switch whole {
        case ..<60: "\(whole)s"
        case ..<3600: pair(whole / 60, "m", whole % 60, "s")
        case ..<86_400: pair(whole / 3600, "h", whole % 3600 / 60, "m")
        default: pair(whole / 86_400, "d", whole % 86_400 / 3600, "h")
        }
    }

    /// Formats a measured duration, with fractions of a second if it is short.
    static func duration(_ seconds: Double) -> String {
        guard seconds < 10 else { return Self.age(seconds.rounded()) }
        let milliseconds = Int64((max(0, seconds) * 1000).rounded())
        return DurationFormat.format(
            .milliseconds(milliseconds < 1000 ? milliseconds : (milliseconds + 50) / 100 * 100))
    }

    /// Formats a fraction of 1 as a percentage with two decimals, for SVG attributes.
    static func percent(_ fraction: Double) -> String {
        "\((min(max(fraction, 0), 1) * 10_000).rounded() / 100)"
    }

    /// Returns the first `limit` characters of `text`, with an ellipsis if there are more.
    static func shortened(_ text: String, to limit: Int) -> String {
        let scalars = text.unicodeScalars.prefix(limit)
        return scalars.endIndex == text.unicodeScalars.endIndex ? text : String(scalars) + "…"
    }
}
