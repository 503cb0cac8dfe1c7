import HoldfastAPI
import HoldfastCommand
import HoldfastCore
import Testing

@Suite("Output formatting")
struct OutputTests {
    @Test(
        "A word is quoted only if a shell would otherwise misread it",
        arguments: [
            ("billing-worker", "billing-worker"), ("a/b@1.x:%+=,_", "a/b@1.x:%+=,_"),
            ("", "''"), ("odd key", "'odd key'"), ("it's", "'it'\\''s'"), ("a$b", "'a$b'"),
            ("~", "'~'"), ("=ls", "'=ls'"), ("*", "'*'"), ("ä", "ä"),
            ("a\\b", #"'a'\\'b'"#), ("a\u{202E}b", #""$(printf "a\342\200\256b")""#),
        ])
    func shellQuoting(text: String, quoted: String) {
        #expect(TerminalSanitizer.shellQuote(text) == quoted)
    }

    @Test("Control characters are escaped, and other text is unchanged")
    func escapesControlCharacters() {
        #expect(TerminalSanitizer.sanitize("a\u{1B}[2Jb\tc\u{7}") == "a\\u{1B}[2Jb\\tc\\u{07}")
        #expect(TerminalSanitizer.sanitize("ä 日本 😀") == "ä 日本 😀")
    }

    @Test("Columns are aligned, numbers are right-aligned, and no line has trailing spaces")
    func columnAlignment() {
        var table = Table(["KEY", "PID", "NOTE"], rightAligned: ["PID"])
        table.add(["a", "7", ""])
        table.add(["ä longer", "4121", "why"])
        table.add(["b"])
        #expect(
            table.lines(TerminalStyle(usesColor: false)) == [
                "KEY        PID  NOTE", "a            7", "ä longer  4121  why", "b",
            ])
    }

    @Test("A wide character takes two columns, and a combining one none")
    func characterWidths() {
        var table = Table(["KEY", "PID"])
        table.add(["日本", "1"])
        table.add(["e\u{301}", "2"])
        #expect(
            table.lines(TerminalStyle(usesColor: false)) == [
                "KEY   PID", "日本  1", "e\u{301}     2",
            ])
    }

    @Test("Empty trailing columns are omitted")
    func omitsEmptyColumns() {
        var table = Table(["KEY", "PID", "NOTE"])
        table.add(["a", "", ""])
        #expect(table.lines(TerminalStyle(usesColor: false)) == ["KEY", "a"])
    }

    @Test("Color codes surround a cell's text but not its padding")
    func colorExcludesPadding() {
        var table = Table(["A", "B"])
        table.add([.init("x", .success), "y"])
        let line = table.lines(TerminalStyle(usesColor: true))[1]
        #expect(line == "\u{1B}[32mx\u{1B}[0m  y")
    }

    @Test(
        "Durations are formatted compactly",
        arguments: [
            (0, "0s"), (0.04, "0s"), (2.44, "2.4s"), (59.6, "1m"), (125, "2m5s"),
            (-3, "0s"), (.nan, "long"), (.infinity, "long"), (90_061, "1d1h1m1s"),
        ] as [(Double, String)])
    func durationFormat(seconds: Double, text: String) {
        #expect(Formatting.duration(seconds) == text)
    }

    @Test(
        "An event line starts with its key, whatever the event's text is",
        arguments: [
            ("odd key", "claimed", "'odd key' claimed"),
            ("b", "could not be launched", "b could not be launched"),
            ("tick", "tick 1 missed", "tick tick 1 missed"),
            (nil, "session 1 is open", "session 1 is open"), ("k", "\u{1B}[2J", "k \\u{1B}[2J"),
        ] as [(String?, String, String)])
    func eventFormat(key: String?, text: String, line: String) {
        let event = EventDocument(index: 1, at: "", kind: "test", key: key, text: text)
        #expect(Formatting.event(event) == line)
    }

    @Test("A followed log reports when its job moves or its host's reachability changes")
    func logSourceNotices() {
        var notices = LogHostChangeNotices(key: "web", host: "h1")
        func event(_ kind: String, _ host: String, key: String? = nil) -> EventDocument {
            EventDocument(index: 1, at: "", kind: kind, key: key, host: host, text: "")
        }
        #expect(notices.notice(for: event("started", "h1", key: "web")) == nil)
        #expect(notices.notice(for: event("started", "h2", key: "other")) == nil)
        #expect(notices.notice(for: event("host-suspected", "h2")) == nil)
        let unreachable = notices.notice(for: event("host-suspected", "h1"))
        #expect(unreachable?.hasPrefix("h1, which has the log of web, is unreachable") == true)
        #expect(notices.notice(for: event("host-down", "h1")) == nil)
        #expect(
            notices.notice(for: event("started", "h3", key: "web"))
                == "web moved to h3; following its log there")
        #expect(notices.notice(for: event("host-reachable", "h1")) == nil)
        #expect(notices.notice(for: event("host-down", "h3")) != nil)
        #expect(notices.notice(for: event("host-reachable", "h3")) == "h3 is reachable again")
    }

    @Test(
        "A run's outcome states how, where and why the run ended",
        arguments: [
            (RunDocument.Reason.exited, 1, nil, nil, "exited 1 on h2"),
            (.signaled, nil, 9, nil, "killed by signal KILL on h2"),
            (.coreDumped, nil, 11, nil, "killed by signal SEGV, core dumped on h2"),
            (.failedToStart, nil, nil, "no such file", "failed to start on h2: no such file"),
            (.lost, nil, nil, nil, "lost with its host h2"),
        ] as [(RunDocument.Reason, Int32?, Int32?, String?, String)])
    func runOutcomeFormat(
        kind: RunDocument.Reason, code: Int32?, signal: Int32?, reason: String?, text: String
    ) {
        let run = RunDocument(
            token: 1, host: "h2", exitReason: kind, code: code, signal: signal, message: reason,
            at: "")
        #expect(Formatting.outcome(run) == text)
    }
}
