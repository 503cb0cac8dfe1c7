package import HoldfastAPI
internal import HoldfastCore

extension DashboardPage {
    /// The maximum number of holders, and of waiters, that are listed for a lock.
    private static let listedProcessCount = 8

    /// Returns the list of hosts.
    package func hosts() -> Response {
        let hosts = self.cluster.hosts.hosts
        let window = ListWindow(total: hosts.count, self.url)
        return self.render(
            "hosts", title: "Hosts", section: "hosts",
            [
                "hosts": hosts[window.range].map(self.row), "pager": window.pager(self.url),
                "quorum": self.quorumText, "warning": self.cluster.hosts.warning,
            ])
    }

    func row(_ host: HostDocument) -> TemplateFields {
        let isDrained = host.isDrained == true
        let badge =
            isDrained && host.state == .up
            ? StateTone.warn.badge("drained") : StateTone(host.state).badge(host.state.rawValue)
        let until = host.drainedUntil.flatMap(Timestamp.parse).map { " until \(self.text($0))" }
        let question = "Drain \(host.host)? Its services move to other hosts."
        let buttons =
            isDrained
            ? self.button("undrain", "Undrain", for: host.host)
            : self.button("drain", "Drain", for: host.host, question: question)
        let busiest = self.cluster.hosts.hosts.map(\.running).max() ?? 0
        let other =
            host.isStandby == true ? "standby" : host.isReplica == true ? "replica" : "non-voter"
        let role = (host.isVoter ? "voter" : other) + (host.isWitness == true ? ", witness" : "")
        return badge + [
            "host": host.host, "running": host.running, "address": host.address,
            "note": isDrained ? "drained" + (until ?? " until undrained") : "",
            "share": Self.percent(Double(host.running) / Double(max(1, busiest))),
            "role": host.state == .removed ? "" : role, "hostVersion": host.version,
            "labels": host.labels.map { "\($0.key)=\($0.value)" }.sorted(),
            "lastSeen": host.isSelf
                ? "this host" : host.lastSeenSeconds.map { "\(Self.age($0)) ago" },
            "buttons": host.state == .removed ? [] : buttons,
        ]
    }

    /// Returns the page of the unresolved alerts, the silences and the failing alert commands.
    package func alerts(_ list: AlertList) -> Response {
        func subject(_ key: String) -> TemplateFields {
            // An alert about the cluster belongs to no job.
            let page =
                key.hasPrefix(".cluster") ? DashboardURL("") : DashboardURL("job", ["key": key])
            return ["key": key, "link": page.description]
        }
        let window = ListWindow(total: list.alerts.count, self.url)
        let alerts = list.alerts[window.range].map { alert -> TemplateFields in
            let isMuted = alert.state == .silenced || alert.state == .paused
            let tone: StateTone = isMuted ? .idle : alert.state == .firing ? .bad : .warn
            return subject(alert.key) + tone.badge(alert.state.rawValue) + [
                "reason": self.readable(alert.reason), "reported": self.relative(alert.reported),
                "buttons": isMuted ? [] : self.button("silence", "Silence for 1h", for: alert.key),
            ]
        }
        let silences = list.silences.prefix(10 * ListWindow.size).map { silence -> TemplateFields in
            subject(silence.key) + [
                "until": self.relative(silence.until), "note": silence.note,
                "buttons": self.button("unsilence", "End", for: silence.key),
            ]
        }
        let undelivered = list.undelivered.prefix(ListWindow.size).map { delivery in
            self.message(
                .bad,
                "The alert '\(delivery.subject)' was not delivered, "
                    + (delivery.retrying ? "and is being retried" : "and is no longer retried")
                    + ". Run 'holdfast show \(shell: delivery.key)'.")
        }
        return self.render(
            "alerts", title: "Alerts", section: "alerts",
            [
                "alerts": alerts, "hasAlerts": !alerts.isEmpty, "pager": window.pager(self.url),
                "silences": silences, "hasSilences": !silences.isEmpty, "messages": undelivered,
            ])
    }

    /// Returns the page of the locks in `window`.
    package func locks(_ locks: [KeyDocument], _ window: ListWindow) -> Response {
        let rows = locks.compactMap { key -> TemplateFields? in
            guard let lock = key.lock else { return nil }
            return Self.badge(key) + [
                "key": key.key, "reason": key.state == .locked ? nil : key.reason,
                "permits": "\(lock.holders.count) of \(lock.permits)",
                "groups": [
                    self.group("holders", lock.holders), self.group("waiters", lock.waiters),
                ],
            ]
        }
        return self.render(
            "locks", title: "Locks", section: "locks",
            ["rows": rows, "hasRows": !rows.isEmpty, "pager": window.pager(self.url)])
    }

    private func group(_ label: String, _ all: [LockStateDocument.Participant]) -> TemplateFields {
        let processes = all.prefix(Self.listedProcessCount).map { process -> TemplateFields in
            [
                "process": process.displayName,
                "duration": self.seconds(since: process.since).map(Self.age),
                "command": process.command.map { Self.shortened($0, to: 120) },
            ]
        }
        return ["label": label, "processes": processes, "more": all.count - processes.count]
    }
}
