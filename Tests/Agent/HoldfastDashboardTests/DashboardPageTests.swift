import HoldfastAPI
import HoldfastCore
import Testing

@testable import HoldfastDashboard

@Suite("Rendering of dashboard pages")
struct DashboardPageTests {
    private static let now = WallTime(milliseconds: 1_782_907_200_000)

    private static func page(
        _ query: [String: String] = [:], keys: [JobSummary] = [], hasQuorum: Bool = true,
        mayWrite: Bool = false
    ) -> DashboardPage {
        let status = StatusDocument(
            cluster: "prod", clusterID: nil, host: "h1", version: "1.2",
            quorum: .init(have: hasQuorum ? 3 : 1, need: 2, of: 3, ok: hasQuorum),
            voterState: "voting", session: .init(epoch: 1, state: "open"), containment: "cgroup",
            users: "any", jobs: .init(running: 0), summary: "")
        return DashboardPage(
            .init(status: status, hosts: HostList(hosts: []), keys: keys),
            url: DashboardURL("jobs", query), mayWrite: mayWrite, now: Self.now)
    }

    private static func summary(
        _ name: String, _ state: KeyDocument.State = .running, _ description: String? = nil
    ) throws -> JobSummary {
        JobSummary(
            key: try Key(name), kind: .service, state: state, host: nil, description: description)
    }

    private static func document(_ key: Key) -> KeyDocument {
        KeyDocument(key: key.text, state: .running, basis: .cached, desiredState: .running)
    }

    private static func text(_ response: DashboardPage.Response) -> String {
        let text = String(decoding: response.html, as: UTF8.self)
        #expect(response.status == 200, "\(text.prefix(200))")
        return text
    }

    @Test("The title of the overview names the most serious trouble")
    func title() throws {
        let keys = [try Self.summary("a", .failed), try Self.summary("b")]
        func overview(_ page: DashboardPage) -> String {
            Self.text(page.overview(events: [], nil, Self.document))
        }
        let (healthy, isolated) = (Self.page(), Self.page(keys: keys, hasQuorum: false))
        #expect(overview(healthy).contains("<title>prod</title>"))
        #expect(!overview(healthy).contains("Needs attention"))
        #expect(overview(Self.page(keys: keys)).contains("<title>1 job failed · prod</title>"))
        #expect(overview(isolated).contains("<title>no quorum · prod</title>"))
        #expect(overview(isolated).contains("may be out of date, because h1 has no quorum"))
    }

    @Test(
        "A list describes only the rows that it shows",
        arguments: [("1", 0..<50), ("3", 100..<120), ("\(Int.max)", 100..<120), ("-1", 0..<50)])
    func pagination(page: String, rows: Range<Int>) throws {
        let keys = try (0..<120).map { try Self.summary("job-\($0)") }
        var described: [Key] = []
        let response = Self.page(["page": page], keys: keys).jobs { key in
            described.append(key)
            return Self.document(key)
        }
        #expect(described == keys[rows].map(\.key))
        #expect(Self.text(response).contains(#"rel="next""#) == (rows.upperBound < 120))
    }

    @Test("A search matches every word in the name or description, and lists failed jobs first")
    func search() throws {
        let keys = [
            try Self.summary("Billing", .running, "Charges cards"), try Self.summary("mail"),
            try Self.summary("old-billing", .failed),
        ]
        func names(_ search: String) -> [String] {
            JobSummary.filter(keys, by: DashboardURL("jobs", ["q": search])).map(\.key.text)
        }
        #expect(names("bill") == ["old-billing", "Billing"])
        #expect(names("CARDS  bill") == ["Billing"])
        #expect(names("cards mail") == [])
    }

    @Test("A tick that waits for a dependency cannot be run by hand", arguments: [false, true])
    func runNow(isWaiting: Bool) throws {
        var job = Self.document(try Key("prune"))
        (job.timeZone, job.waitingFor) = ("UTC", isWaiting ? ["backup"] : nil)
        let buttons = Self.page(["controls": "1"], mayWrite: true).buttons(for: job, timer: nil)
        #expect("\(buttons)".contains("run-now") == !isWaiting && "\(buttons)".contains("pause"))
    }

    @Test("Bars have the positions, sizes and colors of their runs")
    func charts() throws {
        func run(_ token: UInt64, endedAgo: Int64, seconds: Double) -> RunDocument {
            let end = WallTime(milliseconds: Self.now.milliseconds - endedAgo * 1000)
            var run = RunDocument(
                token: token, host: "h\(token)", exitReason: .exited, code: Int32(token - 1),
                at: Timestamp.format(end), durationSeconds: seconds)
            run.failed = token > 1
            return run
        }
        var details = DashboardPage.JobDetails(job: Self.document(try Key("a")))
        details.runs = [run(1, endedAgo: 80, seconds: 20), run(2, endedAgo: 40, seconds: 10)]
        let html = Self.text(Self.page().job(details))
        #expect(html.contains(#"class="good" x="0.0%" width="20.0%" y="4""#))
        #expect(html.contains(#"class="good" x="50.0%" width="10.0%" y="4""#))
        #expect(html.contains(#"class="bad" x="59.2%" width="0.8%" y="4""#))
        #expect(html.contains(#"y="0.0%" height="100.0%""#))
        #expect(html.contains(#"y="50.0%" height="50.0%""#))
    }

    @Test("A tick is shown with its weekday, in its own time zone")
    func tickText() {
        #expect(DashboardPage.tickText("2026-07-06T00:30:00+02:00") == "Mon 2026-07-06 00:30:00")
    }

    @Test("An event names its host, and its times have the form that the script converts")
    func events() {
        let time = Timestamp.format(Self.now)
        let event = EventDocument(index: 1, at: time, kind: "late", host: "h7", text: "at \(time).")
        let html = Self.text(Self.page().events([event], older: nil))
        #expect(html.contains(">h7<") && html.contains("at 2026-07-01 12:00:00 UTC."))
    }
}
