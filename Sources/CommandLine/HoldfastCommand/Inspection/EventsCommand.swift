internal import ArgumentParser
internal import Holdfast
internal import HoldfastAPI
internal import HoldfastCalendar
internal import HoldfastCore

/// `holdfast events`: prints past events, and with `-f` follows new ones.
struct EventsCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "events",
        abstract: "Show events for jobs, locks and hosts.",
        discussion: """
            The events are those that the queried host received while its agent was running. Each \
            host keeps 16 MB (about 150,000 events) in the files 'events*' next to the logs. \
            The events of a job that delivers an alert are shown only if you name that job. For the older \
            events of a lock, ask the host of its holder.

            The audit trail names the user of every change, task and backup. It has its own \
            files, 'audit*', so other events cannot displace it.

            EXIT STATUS:
              0   Success.
              69  The agent is unreachable, or stopped during --follow.

            EXAMPLES:
              # Show the last 8 hours of events for one job.
              holdfast events web --since 8h

              # Follow all events.
              holdfast events -f

              # Show which user changed what.
              holdfast events --audit
            """)

    @Argument(
        help: "Show only events for this job or lock.", completion: .keys, transform: Key.argument)
    var key: Key?

    @Flag(name: .shortAndLong, help: "Keep printing new events.")
    var follow = false

    @Option(
        name: .customShort("n"),
        help: .init(
            "Show only this many recent events. (default: all, or 10 with -f)", valueName: "count"))
    var count: Int?

    @Option(
        help: .init(
            "Show only events since this time: 8h, 02:30, 'yesterday 18:00'.", valueName: "time"))
    var since: String?

    @Flag(help: "Show only the audit trail: which user changed what.")
    var audit = false

    @Flag(help: "Print one JSON object per event and line.")
    var json = false

    @OptionGroup var connection: ConnectionOptions

    func validate() throws {
        guard self.count ?? 0 >= 0 else { throw ValidationError("-n must not be negative") }
    }

    func run() throws {
        let time = try self.since.map {
            Timestamp.format(try RelativeTimeFormatter.local.parse($0, forOption: "--since"))
        }
        let maxCount = self.count ?? (self.follow && self.since == nil ? 10 : .max)
        let client = try self.connection.client()
        func readPage(_ count: Int, before index: UInt64? = nil) throws -> EventList {
            try client.send(
                EndpointRequest(.listEvents).with(.eventKey, self.key).with(.eventsFrom, text: time)
                    .with(.beforeIndex, index).with(.eventCount, count).with(.auditOnly, self.audit)
            )
        }
        var pageSize = min(APILimits().maxEventsPerResponse, maxCount)
        var list = try readPage(pageSize)
        // The audit trail must not be truncated, so read earlier pages until one is not full.
        var page = list.events
        while self.audit, page.count == pageSize, list.events.count < maxCount {
            pageSize = min(pageSize, maxCount - list.events.count)
            page = try readPage(pageSize, before: page.first?.index).events
            list.events = page + list.events
        }
        let printEvent = self.makePrinter()
        list.events.forEach(printEvent)
        if !self.audit, list.events.count == pageSize, maxCount > pageSize {
            Output.error(
                "holdfast: showing only the last \(pageSize) events; specify a job to "
                    + "see its earlier events")
        }
        guard self.follow else { return }
        let (key, isAuditOnly) = (self.key?.text, self.audit)
        try client.follow(EndpointRequest(.followEvents).with(.sinceIndex, list.index ?? 0)) {
            event in
            if key == nil ? !event.isAlertDelivery : event.key == key,
                !isAuditOnly || event.kind.hasPrefix("audit")
            {
                printEvent(event)
            }
        }
        throw CommandFailure(
            summary: "cannot continue to follow events", why: "the agent closed the connection",
            next: "try again, or run the command on another host", exitStatus: .unavailable)
    }

    private func makePrinter() -> @Sendable (EventDocument) -> Void {
        let (json, style) = (self.json, TerminalStyle.standardOutput)
        return { event in
            if json {
                // Encoding cannot fail, because the event was decoded from JSON.
                try? Output.json(event, singleLine: true)
            } else {
                Output.line(Self.line(event, .local, style))
            }
        }
    }

    /// Formats an event as one line with its time, host and description.
    static func line(
        _ event: EventDocument, _ formatter: RelativeTimeFormatter, _ style: TerminalStyle
    ) -> String {
        let host = event.host ?? ""
        let padding = String(repeating: " ", count: max(0, 4 - host.count))
        let time = Timestamp.parse(event.at).map { formatter.format($0, isAligned: true) }
        var event = event
        event.text = formatter.replacingTimestamps(in: event.text)
        return style.colorize(TerminalSanitizer.sanitize(time ?? event.at), .dim) + "  "
            + TerminalSanitizer.sanitize(host) + padding + "  " + Formatting.event(event)
    }
}
